//! Usage: `program DIRECTORY IP PORT`. See `../instruments.rs`.

use std::{
    error::Error,
    fs::{self, File},
    io::Write,
    os::unix::fs::MetadataExt,
    process::Command,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use rustix::time::{ClockId, clock_gettime};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};

fn now_s() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| since.as_secs().cast_signed())
}

async fn run(args: &[String]) -> Result<(), Box<dyn Error>> {
    let before = now_s();
    assert!(clock_gettime(ClockId::Monotonic).tv_sec > 0);
    let seconds = clock_gettime(ClockId::Realtime).tv_sec;
    assert!((before..=now_s()).contains(&seconds));
    println!("clocks agree");

    let (began, length) = (Instant::now(), Duration::from_millis(20));
    assert!(timeout(length, std::future::pending::<()>()).await.is_err());
    assert!(began.elapsed() >= length);
    println!("wait timed out on time");

    std::env::set_current_dir(&args[1])?;
    let mut file = File::create("new")?;
    file.write_all(b"hello")?;
    file.sync_all()?;
    fs::rename("new", "file")?;
    let status = fs::metadata("file")?;
    assert!((before..=now_s()).contains(&status.mtime()));
    println!("file has {} bytes and a current time", status.len());

    let mut stream = TcpStream::connect((args[2].as_str(), args[3].parse()?)).await?;
    let mut reply = [0; 4];
    stream.write_all(b"ping").await?;
    stream.read_exact(&mut reply).await?;
    println!("server sent {}", str::from_utf8(&reply)?);

    let child = Command::new("sh").args(["-c", "exit 7"]).status()?;
    println!("child exited with {}", child.code().unwrap_or(-1));
    Ok(())
}

fn main() -> Result<(), Box<dyn Error>> {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let args = Vec::from_iter(std::env::args());
    builder.enable_all().build()?.block_on(run(&args))
}
