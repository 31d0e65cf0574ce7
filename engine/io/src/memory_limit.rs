//! Finds how much memory the process may use.

use std::path::Path;

/// The smaller of the machine's memory and the limits of the process's control groups.
pub fn memory_bytes_max() -> u64 {
    let system = rustix::system::sysinfo();
    let machine = u128::from(system.totalram) * u128::from(system.mem_unit);
    let machine = u64::try_from(machine).unwrap_or(u64::MAX);
    // A file that cannot be read sets no limit.
    let limit = cgroup_limit(|path| std::fs::read_to_string(path).ok());
    limit.map_or(machine, |limit| limit.min(machine))
}

/// The lowest limit of the process's group and its ancestors. Source: cgroups(7).
fn cgroup_limit(read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let limit_of = |line: &str| {
        let (controllers, group) = line.split_once(':')?.1.split_once(":/")?;
        let (root, file) = match controllers {
            "" => ("/sys/fs/cgroup", "memory.max"),
            "memory" => ("/sys/fs/cgroup/memory", "memory.limit_in_bytes"),
            _ => return None,
        };
        let files = Path::new(group).ancestors().map(|it| Path::new(root).join(it).join(file));
        files.filter_map(|file| read(&file)?.trim().parse::<u64>().ok()).min()
    };
    read(Path::new("/proc/self/cgroup"))?.lines().filter_map(limit_of).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit(groups: &str) -> Option<u64> {
        let files = [
            ("/proc/self/cgroup", groups),
            ("/sys/fs/cgroup/a/memory.max", "2000\n"),
            ("/sys/fs/cgroup/a/b/memory.max", "max\n"),
            ("/sys/fs/cgroup/a/b/c/memory.max", "3000\n"),
            ("/sys/fs/cgroup/memory/memory.limit_in_bytes", "500\n"),
        ];
        cgroup_limit(|path| Some(files.iter().find(|it| Path::new(it.0) == path)?.1.to_owned()))
    }

    #[test]
    fn lowest_limit_of_a_group_and_its_ancestors_counts() {
        assert_eq!(limit("0::/a/b/c\n"), Some(2000));
        assert_eq!(limit("0::/other\n"), None);
        assert_eq!(limit("3:cpu:/a\n2:memory:/container\n"), Some(500));
    }
}
