//! Who gives way when a data port has no place for another connection: the one that has asked for nothing for longest, and never
//! one that waits for an answer.

use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use palisade_engine::io::runtime::Runtime;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

/// How long who gives way may take to leave.
const LEAVE_WITHIN: Duration = Duration::from_millis(250);

/// Connections that share a number of places.
#[derive(Debug)]
pub(crate) struct Guests {
    places: Arc<Semaphore>,
    /// How many permits `places` has in all.
    places_total: usize,
    /// How many of them may be taken now.
    places_max: Cell<usize>,
    /// Rises with everything that a guest asks for.
    asked: Cell<u64>,
    present: RefCell<Vec<Weak<Guest>>>,
}

/// One connection that has a place.
#[derive(Debug)]
pub(crate) struct Guest {
    /// What `asked` was when it asked last.
    asked: Cell<u64>,
    /// One permit for each request that may be in flight.
    requests: Arc<Semaphore>,
    requests_max: usize,
    leave: Notify,
    is_leaving: Cell<bool>,
    _place: OwnedSemaphorePermit,
}

/// What became of somebody who asked for a place.
#[derive(Debug)]
pub(crate) enum Seated {
    /// There was one.
    Free(Rc<Guest>),
    /// Somebody else gave way.
    GivenWay(Rc<Guest>),
    /// Everybody waits for an answer.
    Full,
}

impl Guests {
    pub(crate) fn new(places: Arc<Semaphore>) -> Guests {
        let places_total = places.available_permits();
        let places_max = Cell::new(places_total);
        Guests {
            places,
            places_total,
            places_max,
            asked: Cell::default(),
            present: RefCell::default(),
        }
    }

    /// Changes how many places may be taken, and returns how many idle guests have to leave for
    /// that.
    pub(crate) fn limit_to(&self, places_max: usize) -> usize {
        self.places_max.set(places_max);
        self.dismiss(self.taken().saturating_sub(places_max))
    }

    /// Tells up to `count` guests to leave, the longest idle first, and returns how many it told.
    pub(crate) fn dismiss(&self, count: usize) -> usize {
        if count == 0 {
            return 0;
        }
        let present = self.present.borrow();
        let idle = present.iter().filter_map(Weak::upgrade);
        let mut idle: Vec<_> =
            idle.filter(|guest| guest.is_idle() && !guest.is_leaving.get()).collect();
        if count < idle.len() {
            idle.select_nth_unstable_by_key(count, |guest| guest.asked.get());
            idle.truncate(count);
        }
        for guest in &idle {
            guest.is_leaving.set(true);
            guest.leave.notify_one();
        }
        idle.len()
    }

    /// Finds a place for a connection with these permits for its requests.
    pub(crate) async fn seat(&self, requests: &Arc<Semaphore>, runtime: &dyn Runtime) -> Seated {
        if self.taken() < self.places_max.get()
            && let Ok(place) = self.places.clone().try_acquire_owned()
        {
            return Seated::Free(self.welcome(requests, place));
        }
        if self.dismiss(1) == 0 {
            return Seated::Full;
        }
        tokio::select! {
            place = self.places.clone().acquire_owned() => match place {
                Ok(place) => Seated::GivenWay(self.welcome(requests, place)),
                Err(_closed) => Seated::Full,
            },
            () = runtime.sleep(LEAVE_WITHIN) => Seated::Full,
        }
    }

    /// Takes note that a guest asks for something.
    pub(crate) fn hear(&self, guest: &Guest) {
        self.asked.set(self.asked.get() + 1);
        guest.asked.set(self.asked.get());
    }

    fn welcome(&self, requests: &Arc<Semaphore>, place: OwnedSemaphorePermit) -> Rc<Guest> {
        let guest = Rc::new(Guest {
            asked: Cell::default(),
            requests: requests.clone(),
            requests_max: requests.available_permits(),
            leave: Notify::new(),
            is_leaving: Cell::default(),
            _place: place,
        });
        // Whoever has just come is the last to go.
        self.hear(&guest);
        let mut present = self.present.borrow_mut();
        if present.len() == present.capacity() {
            present.retain(|guest| guest.strong_count() > 0);
        }
        present.push(Rc::downgrade(&guest));
        guest
    }

    fn taken(&self) -> usize {
        self.places_total - self.places.available_permits()
    }
}

impl Guest {
    fn is_idle(&self) -> bool {
        self.requests.available_permits() == self.requests_max
    }

    /// Resolves when it is to leave for somebody else, unless it has asked for something meanwhile.
    pub(crate) async fn gives_way(&self) {
        loop {
            self.leave.notified().await;
            if self.is_idle() {
                return;
            }
            self.is_leaving.set(false);
        }
    }
}

#[cfg(test)]
mod tests {
    use palisade_engine::io::simulated::SimulatedRuntime;

    use super::*;

    const REQUESTS: usize = 4;

    fn requests() -> Arc<Semaphore> {
        Arc::new(Semaphore::new(REQUESTS))
    }

    #[test]
    fn lower_limit_dismisses_the_longest_idle_guests() {
        let runtime = SimulatedRuntime::new(1);
        let guests = Guests::new(Arc::new(Semaphore::new(8)));
        runtime.block_on(async {
            let mut seated = Vec::new();
            for _ in 0..4 {
                let Seated::Free(guest) = guests.seat(&requests(), &runtime).await else {
                    panic!()
                };
                seated.push(guest);
            }
            guests.hear(&seated[0]);

            assert_eq!(guests.limit_to(2), 2);

            let leaving: Vec<_> = seated.iter().map(|guest| guest.is_leaving.get()).collect();
            assert_eq!(leaving, [false, true, true, false]);
            assert!(matches!(guests.seat(&requests(), &runtime).await, Seated::GivenWay(_)));
        });
    }

    #[test]
    fn who_asked_for_nothing_for_longest_gives_way_and_who_waits_for_an_answer_stays() {
        let runtime = SimulatedRuntime::new(1);
        let guests = Rc::new(Guests::new(Arc::new(Semaphore::new(3))));
        runtime.block_on(async {
            let (busy, idle, active) = (requests(), requests(), requests());
            let mut seated = Vec::new();
            for requests in [&busy, &idle, &active] {
                let Seated::Free(guest) = guests.seat(requests, &runtime).await else { panic!() };
                seated.push(guest);
            }
            let answer = busy.clone().try_acquire_owned().unwrap();
            guests.hear(&seated[2]);
            let [busy_guest, idle_guest, active_guest] = seated.try_into().unwrap();
            let leaving = async {
                idle_guest.gives_way().await;
                drop(idle_guest);
            };

            let newcomer = requests();
            let (next, ()) = tokio::join!(guests.seat(&newcomer, &runtime), leaving);

            let Seated::GivenWay(next) = next else { panic!("{next:?}") };
            // Now everybody waits for an answer.
            let taken = [&active, &newcomer].map(|all| all.clone().try_acquire_owned().unwrap());
            assert!(matches!(guests.seat(&requests(), &runtime).await, Seated::Full));
            drop((answer, taken, busy_guest, active_guest, next));
            assert!(matches!(guests.seat(&requests(), &runtime).await, Seated::Free(_)));
        });
    }
}
