//! Bad input: data directories that belong to another node, are in use, are read-only, or are not
//! directories.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use palisade_engine::cluster::Coordinator;
use palisade_engine::error::OpenError;
use palisade_engine::id::NodeId;
use palisade_engine::{AppendOptions, Engine};
use palisade_tests::rows::convert_to_format_1;
use palisade_tests::world::name;
use palisade_tests::{Child, RealWorld, SimulatedWorld, World, batch, read_log, skipped};
use rustix::thread::{CapabilitySet, capabilities, set_capabilities};

use crate::TARGET;
use crate::damage_anywhere::make_newer;

fn node(node: u32, cluster: u128) -> Coordinator {
    Coordinator { node: NodeId::new(node).expect("a node id"), cluster }
}

/// Returns the error of a refused open, and checks that no file changed.
fn refusal(world: &impl World, coordinator: Option<Coordinator>) -> OpenError {
    let before: Vec<_> = world.files().iter().map(|path| world.read_file(path)).collect();
    let opened = world.open_as(|config| config.coordinator = coordinator);
    let after: Vec<_> = world.files().iter().map(|path| world.read_file(path)).collect();
    assert!(before == after, "a refused open changed a file");
    opened.expect_err("it is refused")
}

fn modes_and_clusters(world: &impl World, standalone: &impl World) {
    let engine = world.open_as(|config| config.coordinator = Some(node(3, 7)));
    world.close(engine.expect("it is new"));
    let engine = standalone.open();
    standalone.close(engine);

    let other_cluster = refusal(world, Some(node(3, 8)));
    let other_node = refusal(world, Some(node(4, 7)));
    let no_coordinator = refusal(world, None);
    let coordinator = refusal(standalone, Some(node(3, 7)));

    for refused in [&other_cluster, &other_node] {
        let OpenError::OtherCluster { found_cluster, found_node, .. } = refused else {
            panic!("{refused}");
        };
        assert_eq!((*found_cluster, *found_node), (7, 3));
    }
    assert!(matches!(no_coordinator, OpenError::OtherMode { is_cluster: true, .. }));
    assert!(matches!(coordinator, OpenError::OtherMode { is_cluster: false, .. }));
    assert!(no_coordinator.to_string().contains("open it that way"), "{no_coordinator}");
}

#[test]
fn directory_of_another_mode_cluster_or_node_is_refused() {
    modes_and_clusters(&SimulatedWorld::new(1), &SimulatedWorld::new(2));
    modes_and_clusters(&RealWorld::new(TARGET), &RealWorld::new(TARGET));
}

/// The child process: holds the directory lock until it is killed.
#[test]
fn child_holds_its_directory() {
    let Some(directory) = Child::directory() else { return };
    let _engine = Engine::open(RealWorld::config(&directory)).expect("the engine opens");
    Child::report("open");
    loop {
        std::thread::park();
    }
}

#[test]
fn directory_in_use_by_another_process_is_refused_until_it_exits() {
    let world = RealWorld::new(TARGET);
    let child = Child::start("directories::child_holds_its_directory", world.directory());
    assert_eq!(child.next(), "open");

    let refused = refusal(&world, None);

    let OpenError::Locked { path } = refused else { panic!("{refused}") };
    assert_eq!(path, world.directory());
    assert!(child.kill().is_empty());
    let engine = world.open();
    world.close(engine);
}

#[test]
fn directory_in_use_by_another_engine_of_the_process_is_refused() {
    let world = RealWorld::new(TARGET);
    let engine = world.open();

    let refused = world.open_as(|_| {}).expect_err("it is in use");

    assert!(matches!(refused, OpenError::Locked { .. }), "{refused}");
    world.close(engine);
    world.close(world.open());
}

#[test]
fn file_in_place_of_a_directory_is_named_in_the_error() {
    let scratch = tempfile::tempdir_in(TARGET).expect("the target directory takes files");
    let file = scratch.path().join("file");
    fs::write(&file, "kept").expect("the directory is writable");
    for path in [file.clone(), file.join("below")] {
        let refused = Engine::open(RealWorld::config(&path)).expect_err("it is not a directory");
        let OpenError::NotADirectory { path: named, .. } = &refused else { panic!("{refused}") };
        assert_eq!(*named, path);
    }
    assert_eq!(fs::read_to_string(&file).expect("it exists"), "kept");

    // A file in place of the `streams` directory.
    let world = RealWorld::new(TARGET);
    world.close(world.open());
    fs::write(world.directory().join("streams"), "kept").expect("the directory is writable");
    match world.open_as(|_| {}) {
        Err(error) => assert!(error.to_string().contains("streams"), "{error}"),
        Ok(engine) => {
            let append = world.partition(&engine).append(batch(&["a".into()]), Default::default());
            let error = world.run(append).expect_err("a file is in the way");
            assert!(error.to_string().contains("streams"), "{error}");
        }
    }
    assert_eq!(fs::read_to_string(world.directory().join("streams")).expect("kept"), "kept");
}

/// Makes a directory immutable, even for root, until dropped.
struct ReadOnly<'a>(&'a std::path::Path);

impl<'a> ReadOnly<'a> {
    fn make(path: &'a std::path::Path) -> Option<ReadOnly<'a>> {
        let changed = Command::new("chattr").args(["-R", "+i"]).arg(path).output();
        match changed {
            Ok(changed) if changed.status.success() => Some(ReadOnly(path)),
            _ => {
                skipped("chattr +i needs root and file system support");
                None
            }
        }
    }
}

impl Drop for ReadOnly<'_> {
    fn drop(&mut self) {
        drop(Command::new("chattr").args(["-R", "-i"]).arg(self.0).output());
    }
}

#[test]
fn read_only_directory_is_refused_and_left_alone() {
    let world = RealWorld::new(TARGET);
    let engine = world.open();
    let partition = world.partition(&engine);
    let append = partition.append(batch(&["kept".into()]), AppendOptions::default());
    world.run(append).expect("no fault occurs");
    drop(partition);
    world.close(engine);
    let directory = world.directory();
    let Some(read_only) = ReadOnly::make(&directory) else { return };

    let existing = refusal(&world, None);
    let new = Engine::open(RealWorld::config(&directory.join("new"))).expect_err("it is read-only");

    for refused in [existing, new] {
        let OpenError::NotWritable { path, .. } = &refused else { panic!("{refused}") };
        assert!(path.starts_with(&directory));
        assert!(refused.to_string().contains("writable"), "{refused}");
    }
    drop(read_only);
    let engine = world.open();
    let log = world.run(read_log(&world.partition(&engine))).expect("the read succeeds");
    assert_eq!(log.whole(), ["kept"]);
    world.close(engine);
}

/// All checkpoints are read before the first partition is recovered.
#[test]
fn partition_of_a_newer_release_is_refused_before_others_are_changed() {
    let world = SimulatedWorld::new(3);
    let engine = world.open();
    for index in 0..3 {
        let partition = world.run(engine.open_partition(&name(&format!("s/{index}"))));
        let append =
            partition.expect("it is new").append(batch(&["kept".into()]), AppendOptions::default());
        world.run(append).expect("no fault occurs");
    }
    // Let the journal's creation finish, because an open would remove an incomplete one.
    world.runtime().run_for(std::time::Duration::from_secs(5));
    world.kill(engine);
    let checkpoint = convert_to_format_1(&world).pop().expect("there are three");
    let half = world.read_file(&checkpoint).len() as u64 / 2;
    for slot in [0, half] {
        make_newer(&world, &checkpoint, slot);
    }

    let refused = refusal(&world, None);

    assert!(matches!(refused, OpenError::NewerVersion { .. }), "{refused}");
}

/// Another user's directory may have this mode: only its owner can list it.
#[test]
fn directory_under_an_unlistable_parent_opens() {
    let scratch = tempfile::tempdir_in(TARGET).expect("the target directory takes files");
    let above = scratch.path().join("above");
    let directory = above.join("data");
    fs::create_dir_all(&directory).expect("the directory is writable");
    let entered_only = fs::Permissions::from_mode(0o311);
    fs::set_permissions(&above, entered_only).expect("the test owns it");

    // Capabilities are per thread, and new threads inherit them. Without these two, root is an
    // ordinary user.
    let opened = std::thread::spawn(move || {
        let mut held = capabilities(None).expect("capabilities can be read");
        held.effective.remove(CapabilitySet::DAC_OVERRIDE | CapabilitySet::DAC_READ_SEARCH);
        set_capabilities(None, held).expect("capabilities can be dropped");
        assert!(fs::read_dir(&above).is_err(), "it can be read");
        Engine::open(RealWorld::config(&directory)).map(drop)
    });
    let opened = opened.join().expect("it does not panic");

    let whole = fs::Permissions::from_mode(0o755);
    fs::set_permissions(scratch.path().join("above"), whole).expect("the test owns it");
    opened.expect("the data directory is writable");
}
