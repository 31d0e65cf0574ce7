//! Directory layouts that operators use: symbolic links, foreign directories, and a working
//! directory that changes.

use std::fs;
use std::ops::ControlFlow;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use palisade_engine::error::CreateError;
use palisade_engine::{Engine, offline};
use palisade_tests::world::name;
use palisade_tests::{Child, RealWorld, World};

use crate::TARGET;
use crate::names::{put, records, streams_left};

/// Writes one record, then moves a directory away and leaves a link in its place. `levels_up`
/// selects the partition's directory (0), the stream's (1) or `streams` (2). Returns the target.
fn move_away(world: &RealWorld, levels_up: usize) -> PathBuf {
    let id = put(world, &world.open(), "s/0", "before").id();
    let partition = world.directory().join(format!("streams/{id}"));
    let link = partition.ancestors().nth(levels_up).expect("the ancestor exists");
    let target = world.directory().with_file_name("other-disk");
    fs::rename(link, &target).expect("it can be moved");
    symlink(&target, link).expect("the link is created");
    target
}

fn is_sound(world: &RealWorld) -> bool {
    offline::verify(&world.directory(), None).is_ok_and(|report| !report.has_damage())
}

#[test]
fn links_are_followed_by_the_engine_and_the_offline_tools() {
    for levels_up in 0..3 {
        let world = RealWorld::new(TARGET);
        move_away(&world, levels_up);

        put(&world, &world.open(), "s/0", "after");

        assert_eq!(records(&world, &world.open(), "s/0"), ["before", "after"]);
        let report = offline::verify(&world.directory(), None).expect("verification runs");
        assert_eq!((report.has_damage(), report.partitions[0].records), (false, 2));
        let read =
            offline::read(&world.directory(), &name("s/0"), None, |_| ControlFlow::Continue(()));
        assert_eq!(read.expect("it is found").end.0, 2);
    }
}

#[test]
fn link_to_a_disk_that_is_not_mounted_is_refused() {
    for (levels_up, has_mount_point) in [(0, false), (0, true), (1, false), (1, true), (2, false)] {
        let world = RealWorld::new(TARGET);
        let target = move_away(&world, levels_up);
        let unmounted = target.with_file_name("unmounted");
        fs::rename(&target, &unmounted).expect("it can be moved");
        if has_mount_point {
            fs::create_dir(&target).expect("the directory is writable");
        }

        assert!(!is_sound(&world));
        match world.open_as(|_| {}) {
            Ok(engine) => {
                let refused = world.run(engine.open_partition(&name("s/0")));
                assert!(matches!(refused, Err(CreateError::NameSetAside { .. })), "{refused:?}");
            }
            Err(error) => assert!(error.to_string().contains("symbolic link"), "{error}"),
        }

        fs::rename(&unmounted, &target).expect("it replaces an empty directory");
        assert_eq!(records(&world, &world.open(), "s/0"), ["before"]);
    }
}

#[test]
fn deletion_removes_a_link_and_the_files_at_its_target() {
    for levels_up in 0..2 {
        let world = RealWorld::new(TARGET);
        let target = move_away(&world, levels_up);
        let engine = world.open();

        world.run(engine.delete_partition(world.partition(&engine).id())).expect("it is deleted");

        assert_eq!(palisade_tests::real::files_below(&target), Vec::<PathBuf>::new());
        assert_eq!(streams_left(&world.directory()), 0);
    }
}

#[test]
fn target_of_a_deleted_partitions_link_is_left_alone_afterwards() {
    let world = RealWorld::new(TARGET);
    let target = move_away(&world, 0);
    let engine = world.open();
    put(&world, &engine, "s/1", "sibling");
    world.run(engine.delete_partition(world.partition(&engine).id())).expect("it is deleted");
    world.close(engine);
    fs::write(target.join("other"), "kept").expect("the directory is writable");

    world.close(world.open());

    assert!(target.join("other").exists());
}

#[test]
fn directories_that_the_engine_ignores_are_not_damage() {
    let world = RealWorld::new(TARGET);
    let stream = put(&world, &world.open(), "s/0", "kept").id().stream;
    for foreign in
        [format!("{stream}/lost+found"), format!("{stream}/.snapshot"), ".snapshot/daily".into()]
    {
        fs::create_dir_all(world.directory().join("streams").join(foreign)).expect("it is created");
    }

    assert!(is_sound(&world));
}

/// The child process of the next test, because the working directory is per process.
#[test]
fn child_changes_its_working_directory() {
    let Some(root) = Child::directory() else { return };
    let world = RealWorld::new(TARGET);
    std::env::set_current_dir(root.join("first")).expect("it exists");
    let engine = Engine::open(RealWorld::config(Path::new("data"))).expect("the engine opens");
    put(&world, &engine, "s/0", "before");
    std::env::set_current_dir(root.join("second")).expect("it exists");
    put(&world, &engine, "t/0", "after");
    world.close(engine);
    drop(world);
    Child::report("closed");
}

#[test]
fn relative_directory_is_resolved_at_open() {
    let world = RealWorld::new(TARGET);
    let root = world.directory();
    for made in ["first", "second/data"] {
        fs::create_dir_all(root.join(made)).expect("the directory is writable");
    }

    let child = Child::start("links::child_changes_its_working_directory", &root);
    assert_eq!(child.next(), "closed");

    let engine =
        Engine::open(RealWorld::config(&root.join("first/data"))).expect("the open succeeds");
    assert_eq!(records(&world, &engine, "t/0"), ["after"]);
    assert_eq!(fs::read_dir(root.join("second/data")).expect("it exists").count(), 0);
}
