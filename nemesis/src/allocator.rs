//! Tunes glibc's allocator, which otherwise retains much more memory than this process uses.

#![allow(unsafe_code, reason = "no safe wrapper makes these calls")]

/// Configures the allocator for a long-running process that serves simulated disks.
///
/// Each mount has a 16 MiB buffer that is almost never touched. By default, glibc would reuse a
/// freed one and zero it, so a few power losses would leave hundreds of megabytes resident. A fixed
/// threshold ensures that large allocations always use mmap.
///
/// Each mount also has a thread, and each thread would get its own arena, which cannot release
/// memory below a live allocation. The number of arenas is therefore limited to the number of CPUs.
#[cfg(target_env = "gnu")]
pub(crate) fn limit_retention() {
    const LARGE: libc::c_int = 1 << 20;
    let cpus = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    let arenas = libc::c_int::try_from(cpus).unwrap_or(libc::c_int::MAX);
    // SAFETY: each call sets one allocator parameter, under the allocator's own lock.
    unsafe {
        libc::mallopt(libc::M_MMAP_THRESHOLD, LARGE);
        libc::mallopt(libc::M_ARENA_MAX, arenas);
    }
}

/// Returns the allocator's free memory to the kernel.
#[cfg(target_env = "gnu")]
pub fn release_free_memory() {
    // SAFETY: the call only releases free pages, under the allocator's own lock.
    unsafe { libc::malloc_trim(0) };
}

#[cfg(not(target_env = "gnu"))]
pub(crate) fn limit_retention() {}

/// Does nothing, because only glibc can be made to return free memory to the kernel.
#[cfg(not(target_env = "gnu"))]
pub fn release_free_memory() {}
