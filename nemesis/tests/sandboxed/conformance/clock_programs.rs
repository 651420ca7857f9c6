//! Programs that use the wall clock through system calls. Each prints `ready`, and never exits.
#![allow(unsafe_code, reason = "the C library's waits have no safe wrappers")]

use std::{mem::zeroed, ptr::null_mut, thread, time::Instant};

use nix::errno::Errno;

use super::clock::now_ns;

const SECOND_NS: i64 = 1_000_000_000;

fn timespec(ns: i64) -> libc::timespec {
    libc::timespec {
        tv_sec: ns / SECOND_NS,
        tv_nsec: ns % SECOND_NS,
    }
}

fn park() -> ! {
    loop {
        thread::park();
    }
}

/// Each of these waits until a deadline, and returns 0 or an errno.
type Wait = fn(&libc::timespec) -> i32;
const WAITS: [(&str, Wait); 3] = [
    ("sleep", sleep),
    ("semaphore", semaphore),
    ("condition", condition),
];

fn sleep(deadline: &libc::timespec) -> i32 {
    // SAFETY: the deadline is a live reference, and no remainder is requested.
    unsafe {
        libc::clock_nanosleep(
            libc::CLOCK_REALTIME,
            libc::TIMER_ABSTIME,
            deadline,
            null_mut(),
        )
    }
}

/// A semaphore with the value 0, which the handler of SIGUSR2 posts.
// SAFETY: all zeros is a semaphore's initial state.
static mut SEMAPHORE: libc::sem_t = unsafe { zeroed() };

fn semaphore(deadline: &libc::timespec) -> i32 {
    // SAFETY: the semaphore is static, and only the C library's functions access it.
    let result = unsafe { libc::sem_timedwait(&raw mut SEMAPHORE, deadline) };
    if result == 0 { 0 } else { Errno::last_raw() }
}

fn condition(deadline: &libc::timespec) -> i32 {
    let (mut mutex, mut condition) = (
        libc::PTHREAD_MUTEX_INITIALIZER,
        libc::PTHREAD_COND_INITIALIZER,
    );
    // SAFETY: both objects are initialized locals that stay in place, and the mutex is locked.
    unsafe {
        libc::pthread_mutex_lock(&raw mut mutex);
        libc::pthread_cond_timedwait(&raw mut condition, &raw mut mutex, deadline)
    }
}

extern "C" fn ignore(_: i32) {}

extern "C" fn post(_: i32) {
    // SAFETY: sem_post is async-signal-safe, and the semaphore is static.
    unsafe { libc::sem_post(&raw mut SEMAPHORE) };
}

/// Waits in each way for the given number of milliseconds. Each thread prints `NAME thread ID`, and
/// later `ended NAME RESULT MILLISECONDS`. SIGUSR1 has an empty handler.
pub(crate) fn waits_for_a_deadline(args: &[String]) {
    // SAFETY: both handlers are async-signal-safe.
    unsafe {
        libc::signal(libc::SIGUSR1, ignore as *const () as libc::sighandler_t);
        libc::signal(libc::SIGUSR2, post as *const () as libc::sighandler_t);
    }
    let (began, length_ms) = (Instant::now(), args[0].parse::<i64>().unwrap());
    let deadline = timespec(now_ns() + length_ms * 1_000_000);
    for (name, wait) in WAITS {
        thread::spawn(move || {
            println!("{name} thread {}", nix::unistd::gettid());
            let result = wait(&deadline);
            println!("ended {name} {result} {}", began.elapsed().as_millis());
        });
    }
    println!("ready");
    park();
}

/// Prints `read NAME SECONDS` for each system call that reads the time, and for a new file in the
/// given directory.
pub(crate) fn reads_without_the_vdso(args: &[String]) {
    let (mut precise, mut micro, mut state) = ([0_i64; 2], [0_i64; 2], [0_i64; 26]);
    let realtime = i64::from(libc::CLOCK_REALTIME);
    let mut slew = [0_i64; 26];
    slew[0] = i64::from(libc::ADJ_OFFSET_SS_READ);
    // SAFETY: each array has the size of the structure that its call fills.
    let seconds = unsafe {
        libc::syscall(libc::SYS_clock_gettime, realtime, precise.as_mut_ptr());
        libc::syscall(libc::SYS_gettimeofday, micro.as_mut_ptr(), 0_u64);
        libc::adjtimex(state.as_mut_ptr().cast());
        libc::adjtimex(slew.as_mut_ptr().cast());
        libc::syscall(libc::SYS_time, 0_u64)
    };
    let path = format!("{}/{}", args[0], std::process::id());
    std::fs::write(&path, "x").unwrap();
    let modified = nix::sys::stat::stat(path.as_str()).unwrap().st_mtime;
    for (name, seconds) in [
        ("clock_gettime", precise[0]),
        ("gettimeofday", micro[0]),
        ("adjtimex", state[9]),
        ("ADJ_OFFSET_SS_READ", slew[9]),
        ("time", seconds),
        ("mtime", modified),
    ] {
        println!("read {name} {seconds}");
    }
    println!("ready");
    park();
}

/// Arms a timerfd and a POSIX timer for a deadline in a day, on the clock with the given number.
pub(crate) fn arms_timers(args: &[String]) {
    let clock = args[0].parse().unwrap();
    let setting = libc::itimerspec {
        it_interval: timespec(0),
        it_value: timespec(now_ns() + 86_400 * SECOND_NS),
    };
    let mut timer = null_mut();
    // SAFETY: the pointers refer to live locals, or are null where the calls permit it.
    let results = unsafe {
        let descriptor = libc::timerfd_create(clock, 0);
        [
            libc::timerfd_settime(
                descriptor,
                libc::TFD_TIMER_ABSTIME,
                &raw const setting,
                null_mut(),
            ),
            libc::timer_create(clock, null_mut(), &raw mut timer),
            libc::timer_settime(timer, libc::TIMER_ABSTIME, &raw const setting, null_mut()),
        ]
    };
    assert_eq!(results, [0; 3]);
    println!("ready");
    park();
}
