//! Finds, in `/sys` and `/proc`, the core that handles the interrupts of a directory's device.
//!
//! The engine starts from the first core if every core has a queue (NVMe), or if this finds none
//! (LVM, a container without `/sys`). It does not follow interrupts that move (irqbalance), or a
//! directory that spans devices.

use std::fs;
use std::os::linux::fs::MetadataExt;
use std::path::Path;

/// Returns the core that handles every completion of the device that holds `directory`. Returns
/// `None` if several cores handle them, or if the core is unknown.
pub(crate) fn core_of(directory: &Path) -> Option<usize> {
    let here = |path: &Path| fs::metadata(if path == "" { Path::new(".") } else { path }).ok();
    // The directory may not exist yet.
    let device = directory.ancestors().find_map(here)?.st_dev();
    let major = rustix::fs::major(device);
    let minor = rustix::fs::minor(device);
    let device = fs::canonicalize(format!("/sys/dev/block/{major}:{minor}")).ok()?;
    core_in(&device, Path::new("/proc"))
}

/// Like [`core_of`], for the sysfs path of a disk or disk partition.
fn core_in(device: &Path, proc: &Path) -> Option<usize> {
    let disk = device.ancestors().find(|path| path.join("mq").is_dir())?;
    if fs::read_dir(disk.join("mq")).ok()?.count() != 1 {
        return None;
    }
    let vectors = disk.ancestors().find_map(|path| fs::read_dir(path.join("msi_irqs")).ok())?;
    let vectors = vectors.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
    // The device's other vectors signal configuration changes and rarely fire.
    let counts = fs::read_to_string(proc.join("interrupts")).ok()?;
    let busiest = vectors.max_by_key(|vector| count_of(&counts, vector))?;
    let cores = proc.join("irq").join(busiest).join("effective_affinity_list");
    fs::read_to_string(cores).ok()?.trim().parse().ok()
}

/// Returns how often an interrupt fired, summed over all cores.
fn count_of(counts: &str, vector: &str) -> u64 {
    let of_vector = |line: &'_ str| {
        let (number, counts) = line.split_once(':')?;
        (number.trim() == vector).then(|| {
            let counts = counts.split_whitespace().map_while(|count| count.parse::<u64>().ok());
            counts.sum()
        })
    };
    counts.lines().find_map(of_vector).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    const COUNTS: &str = "\
            CPU0       CPU1
  35:          0          1 PCI-MSIX-0000:00:02.0   0-edge      virtio1-config
  36:          2    3069384 PCI-MSIX-0000:00:02.0   1-edge      virtio1-req.0
 NMI:          7          8   Non-maskable interrupts
";

    /// Runs `core_in` on fake `/sys` and `/proc` trees for a device with `queues` queues.
    fn core_with(queues: usize, cores: &str) -> Option<usize> {
        let root = tempfile::tempdir().unwrap();
        let bus = root.path().join("sys/0000:00:02.0");
        let disk = bus.join("virtio1/block/vda");
        (0..queues).for_each(|queue| fs::create_dir_all(disk.join(format!("mq/{queue}"))).unwrap());
        fs::create_dir_all(disk.join("vda1")).unwrap();
        fs::create_dir_all(bus.join("msi_irqs")).unwrap();
        let proc = root.path().join("proc");
        for (vector, cores) in [("35", "0"), ("36", cores)] {
            fs::write(bus.join("msi_irqs").join(vector), "msix").unwrap();
            let interrupt = proc.join("irq").join(vector);
            fs::create_dir_all(&interrupt).unwrap();
            fs::write(interrupt.join("effective_affinity_list"), format!("{cores}\n")).unwrap();
        }
        fs::write(proc.join("interrupts"), COUNTS).unwrap();
        core_in(&disk.join("vda1"), &proc)
    }

    #[test]
    fn one_queue_interrupts_one_core() {
        assert_eq!(core_with(1, "1"), Some(1));
    }

    #[test]
    fn no_core_is_named_where_several_are_interrupted() {
        assert_eq!(core_with(2, "1"), None);
        assert_eq!(core_with(1, "0-1"), None);
    }

    #[test]
    fn missing_directory_uses_the_device_of_its_ancestor() {
        let scratch = tempfile::tempdir().unwrap();
        let core = core_of(&scratch.path().join("not/yet"));
        assert_eq!(core, core_of(scratch.path()));
    }
}
