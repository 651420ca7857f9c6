//! Replaces the C library's functions for time, waiting and threads in this executable.
//!
//! The standard library, tokio and `parking_lot` reach the kernel through these functions. A
//! simulated thread gets the scheduler instead, and any other thread gets the real function. The
//! harness and the fault driver therefore run unmodified, with their own threads, locks and timers.

#![allow(unsafe_code, reason = "these functions have C interfaces")]

use super::scheduler::{Event, Member, if_simulated};
use nix::errno::Errno;
use nix::libc::{self, c_int, c_long, c_void, clockid_t, pthread_t, timespec};
use std::os::fd::RawFd;
use std::ptr::null_mut;
use std::sync::atomic::{AtomicPtr, AtomicU32, Ordering::Relaxed};
use std::time::Duration;

/// Calls the C library's function `$name`.
macro_rules! real {
    ($name:ident($($argument:expr),*)) => {{
        static FUNCTION: AtomicPtr<c_void> = AtomicPtr::new(null_mut());
        // SAFETY: the name ends with a zero byte, and the library's function has the signature of
        // the one that replaces it. The caller upholds its contract.
        unsafe {
            if FUNCTION.load(Relaxed).is_null() {
                let name = concat!(stringify!($name), "\0").as_ptr().cast();
                FUNCTION.store(libc::dlsym(libc::RTLD_NEXT, name), Relaxed);
            }
            let model = $name as unsafe extern "C" fn($(real!(@hole $argument)),*) -> _;
            like(model, &FUNCTION)($($argument),*)
        }
    }};
    (@hole $argument:expr) => { _ };
}

/// Returns `address` as a function pointer of the same type as `_model`.
unsafe fn like<F>(_model: F, address: &AtomicPtr<c_void>) -> F {
    // SAFETY: the caller passes the address of such a function.
    unsafe { std::mem::transmute_copy(&address.load(Relaxed)) }
}

/// Reads the time at `pointer`, which must be null or valid.
unsafe fn duration(pointer: *const timespec) -> Option<Duration> {
    // SAFETY: the caller guarantees this.
    let time = unsafe { pointer.as_ref() }?;
    Some(nix::sys::time::TimeSpec::from(*time).into())
}

#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: clockid_t, time: *mut timespec) -> c_int {
    let now = if_simulated(|thread| (clock == libc::CLOCK_MONOTONIC).then(|| thread.now()));
    let Some(now) = now else {
        return real!(clock_gettime(clock, time));
    };
    // SAFETY: the caller passes a writable pointer.
    unsafe { time.write(*nix::sys::time::TimeSpec::from(now).as_ref()) };
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn clock_nanosleep(
    clock: clockid_t,
    flags: c_int,
    time: *const timespec,
    left: *mut timespec,
) -> c_int {
    let simulated = if_simulated(|thread| {
        let is_absolute = flags & libc::TIMER_ABSTIME != 0;
        let origin = if is_absolute {
            Duration::ZERO
        } else {
            thread.now()
        };
        // SAFETY: the caller passes a readable pointer.
        thread.wait(Event::Never, Some(origin + unsafe { duration(time) }?));
        Some(0)
    });
    simulated.unwrap_or_else(|| real!(clock_nanosleep(clock, flags, time, left)))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn nanosleep(time: *const timespec, left: *mut timespec) -> c_int {
    let simulated = if_simulated(|thread| {
        // SAFETY: the caller passes a readable pointer.
        thread.wait(
            Event::Never,
            Some(thread.now() + unsafe { duration(time) }?),
        );
        Some(0)
    });
    simulated.unwrap_or_else(|| real!(nanosleep(time, left)))
}

/// Replaces the variadic function, whose arguments Linux passes like these on all supported CPUs.
#[unsafe(no_mangle)]
unsafe extern "C" fn syscall(
    number: c_long,
    a: usize,
    b: usize,
    c: usize,
    d: usize,
    e: usize,
    f: usize,
) -> c_long {
    let is_private_futex = number == libc::SYS_futex && !is_static(a);
    // SAFETY: the caller passes the arguments of futex(2).
    let call = |thread: &Member| unsafe { futex(thread, a, [b, c], d as *const timespec) };
    match is_private_futex.then(|| if_simulated(call)).flatten() {
        None => real!(syscall(number, a, b, c, d, e, f)),
        Some(Ok(count)) => count,
        Some(Err(errno)) => {
            errno.set();
            -1
        }
    }
}

/// Returns true if `address` is in a static variable. Threads outside the simulation share such
/// locks, and no thread holds one while it waits, so waiting for them is real.
fn is_static(address: usize) -> bool {
    unsafe extern "C" {
        static __executable_start: u8;
        static _end: u8;
    }
    ((&raw const __executable_start).addr()..(&raw const _end).addr()).contains(&address)
}

#[allow(
    clippy::cast_possible_truncation,
    reason = "the arguments have 32 bits"
)]
unsafe fn futex(
    thread: &Member,
    address: usize,
    [operation, value]: [usize; 2],
    timeout: *const timespec,
) -> Option<Result<c_long, Errno>> {
    let (event, value) = (Event::Futex(address), value as u32);
    let origin = match (operation as u32).cast_signed() & !libc::FUTEX_PRIVATE_FLAG {
        libc::FUTEX_WAKE => return Some(Ok(thread.wake(event, value as usize) as c_long)),
        libc::FUTEX_WAIT => thread.now(),
        libc::FUTEX_WAIT_BITSET => Duration::ZERO,
        _ => return None,
    };
    // SAFETY: the caller passes the address of a futex, and a timeout that is null or valid.
    let (word, timeout) = unsafe { (AtomicU32::from_ptr(address as *mut u32), duration(timeout)) };
    Some(if word.load(Relaxed) != value {
        Err(Errno::EAGAIN)
    } else if thread.wait(event, timeout.map(|time| origin.saturating_add(time))) {
        Ok(0)
    } else {
        Err(Errno::ETIMEDOUT)
    })
}

#[unsafe(no_mangle)]
unsafe extern "C" fn epoll_wait(
    file: c_int,
    events: *mut libc::epoll_event,
    capacity: c_int,
    timeout_ms: c_int,
) -> c_int {
    let waited = if_simulated(|thread| {
        let timeout = u64::try_from(timeout_ms).ok().map(Duration::from_millis);
        thread.wait(Event::Readable(file), timeout.map(|it| thread.now() + it));
        Some(0)
    });
    real!(epoll_wait(
        file,
        events,
        capacity,
        waited.unwrap_or(timeout_ms)
    ))
}

/// Returns those of `files` that have input.
pub(super) fn readable(files: impl Iterator<Item = RawFd>) -> Vec<RawFd> {
    let (events, revents) = (libc::POLLIN, 0);
    let mut polled = Vec::from_iter(files.map(|fd| libc::pollfd {
        fd,
        events,
        revents,
    }));
    // SAFETY: the pointer and the length are those of a vector.
    while unsafe { libc::poll(polled.as_mut_ptr(), polled.len() as libc::nfds_t, 0) } < 0 {
        assert_eq!(Errno::last(), Errno::EINTR);
    }
    polled.retain(|file| file.revents != 0);
    polled.iter().map(|file| file.fd).collect()
}

type Routine = unsafe extern "C" fn(*mut c_void) -> *mut c_void;

/// The member as which a new thread runs, its routine, and the routine's argument.
type Start = (&'static Member, Routine, *mut c_void);

#[unsafe(no_mangle)]
unsafe extern "C" fn pthread_create(
    id: *mut pthread_t,
    attributes: *const libc::pthread_attr_t,
    routine: Routine,
    argument: *mut c_void,
) -> c_int {
    unsafe extern "C" fn run_simulated(start: *mut c_void) -> *mut c_void {
        // SAFETY: `pthread_create` passes a box that it no longer uses.
        let (member, routine, argument) = *unsafe { Box::from_raw(start.cast::<Start>()) };
        // SAFETY: this is the call that the creator of the thread asked for.
        member.run(|| unsafe { routine(argument) })
    }
    let simulated = if_simulated(|thread| {
        let member = thread.sibling();
        let start = Box::into_raw(Box::<Start>::new((member, routine, argument))).cast();
        let error = real!(pthread_create(
            id,
            attributes,
            run_simulated as Routine,
            start
        ));
        if error == 0 {
            // SAFETY: the call above has written the id.
            member.admit(usize::try_from(unsafe { *id }).unwrap());
        }
        Some(error)
    });
    simulated.unwrap_or_else(|| real!(pthread_create(id, attributes, routine, argument)))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn pthread_join(id: pthread_t, result: *mut *mut c_void) -> c_int {
    if_simulated(|thread| usize::try_from(id).ok().map(|id| thread.join(id)));
    real!(pthread_join(id, result))
}
