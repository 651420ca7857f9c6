//! Tests the instructions for a node, and how the launcher follows them.

use super::super::description::{Description, Site};
use super::super::library;
use super::*;
use crate::tests::fuzz::fuzz;
use nix::sys::signal::{SigSet, kill};
use nix::unistd::Pid;
use ordeal_nemesis::Node;
use ordeal_nemesis::process::most_relevant_line;
use std::net::Ipv4Addr;
use std::os::unix::process::ExitStatusExt;

/// Returns the instructions for the last node of the smallest cluster with at least two.
fn last_node(description: &Description, flags: &[String]) -> Launch {
    let options = description.resolve_options(&BTreeMap::new()).unwrap();
    let count = u8::try_from(description.min_nodes(&options).max(2)).unwrap();
    let addresses = Vec::from_iter((1..=count).map(|id| Ipv4Addr::new(10, 77, 0, id)));
    let directories = ["/run", "/run/target"].map(Path::new);
    let site = Site::new(description, directories, &addresses, count.into());
    let values = Placeholders::new(description, &options, &site, Node(count.into()));
    Launch::of_node(&Placeholders { flags, ..values }, &Start::default())
}

/// Returns the instructions for a minimal description with the extra `keys`.
fn minimal(keys: &str) -> Launch {
    let base = "name = 'kv'\nworkloads = ['set']\nport = 80\ncommand = ['kv']";
    let text = format!("{base}\nclient.command = ['c']\n{keys}");
    last_node(&Description::parse(&text).unwrap(), &[])
}

#[test]
fn node_with_its_own_host_does_not_inherit_tmpdir() {
    for (keys, expected) in [
        ("", None),
        ("own_host = true", Some(None)),
        ("own_host = true\nenv = { TMPDIR = '/a' }", Some(Some("/a"))),
    ] {
        let command = minimal(keys).command(&["kv".to_owned()]);
        let change = command.get_envs().find(|(name, _)| *name == "TMPDIR");
        assert_eq!(change.map(|(_, value)| value?.to_str()), expected, "{keys}");
    }
}

#[test]
fn placeholders_expand_for_the_node() {
    let text = "name = 'kv'\nworkloads = ['set']\nport = 80\ncommand = ['kv', \
                    '--me={node}', '{flags}', '--peers={peers}', '--mode={mode}']\n\
                    env = { HOME = '{home}' }\n[config]\n'{data}/kv.conf' = '{{{count}}}'\n\
                    [lists]\npeers = { each = 'n{id}={ip}', join = ' ' }\n\
                    [options.mode]\nvalues = ['safe', 'fast']\n[client]\ncommand = ['c']\n";
    let description = Description::parse(text).unwrap();
    let launch = last_node(&description, &["-v".to_owned()]);
    let peers = "--peers=n1=10.77.0.1 n2=10.77.0.2";
    let args = ["kv", "--me=10.77.0.2:80", "-v", peers, "--mode=safe"];
    assert_eq!(
        launch.programs,
        [("kv".to_owned(), args.map(str::to_owned).to_vec())]
    );
    assert_eq!(launch.env["HOME"], "/run/nodes/n2");
    assert_eq!(
        launch.config[Path::new("/run/nodes/n2/data/kv.conf")],
        "{2}"
    );
}

#[test]
fn prepare_repeats_only_after_a_wipe_or_interruption() {
    let home = tempfile::tempdir().unwrap();
    let data = home.path().join("data");
    let count = home.path().join("count");
    let script = format!(
        "echo x >> {}; touch {}/made",
        count.display(),
        data.display()
    );
    let launch = Launch {
        data: data.clone(),
        home: home.path().to_owned(),
        prepare: vec![["sh", "-c", &script].map(str::to_owned).to_vec()],
        config: [(data.join("conf"), "text".to_owned())].into(),
        ..minimal("")
    };
    let prepared = || {
        if let Some(marker) = launch.begin_preparation().unwrap() {
            launch.prepare(marker).unwrap();
        }
        launch.configure().unwrap();
        assert_eq!(fs::read_to_string(data.join("conf")).unwrap(), "text");
        fs::read_to_string(&count).unwrap().lines().count()
    };
    assert_eq!([prepared(), prepared()], [1, 1]);
    fs::remove_dir_all(&data).unwrap();
    assert_eq!(prepared(), 2, "a wiped disk is prepared again");
    fs::remove_file(home.path().join(PREPARED)).unwrap();
    assert_eq!(prepared(), 3, "an interrupted preparation is repeated");
}

#[test]
fn failed_command_does_not_hide_its_own_error() {
    let launch = Launch {
        home: "/".into(),
        ..minimal("")
    };
    let args = ["false", "--log-level=error"].map(str::to_owned);
    let ending = launch.run("command", &args).unwrap_err().to_string();
    let log = ["cannot join itself", ending.as_str()];
    assert_eq!(most_relevant_line(log.into_iter()), Some(log[0]));
}

#[test]
fn child_receives_signals_that_the_launcher_blocks() {
    let mut signals = SigSet::empty();
    signals.add(Signal::SIGTERM);
    signals.thread_block().unwrap();
    let mut command = Command::new("sleep");
    command.arg("60");
    let mut sleeper = spawn_unblocked(command).unwrap();
    let pid = Pid::from_raw(i32::try_from(sleeper.id()).unwrap());
    kill(pid, Signal::SIGTERM).unwrap();
    let status = sleeper.wait().unwrap();
    assert_eq!(status.signal(), Some(Signal::SIGTERM as i32));
}

#[test]
fn descriptions_fuzzed() {
    let names = library::names();
    let samples = names.map(|name| library::files(name)[0].1.to_owned());
    fuzz("descriptions", samples, move |text| {
        let description = match Description::parse(text) {
            Ok(description) => description,
            Err(error) => {
                assert!(!error.to_string().is_empty());
                return false;
            }
        };
        let stored = toml::to_string(&description).unwrap();
        assert_eq!(
            Description::parse(&stored).unwrap(),
            description,
            "{stored}"
        );
        super::super::description::referenced_files(&description);
        let launch = last_node(&description, &[]);
        let json = launch.to_json();
        assert_eq!(serde_json::from_str::<Launch>(&json).unwrap(), launch);
        true
    });
}

#[test]
fn returning_node_keeps_data_that_needed_no_preparation() {
    let home = tempfile::tempdir().unwrap();
    let launch = Launch {
        data: home.path().join("data"),
        home: home.path().to_owned(),
        is_returning: true,
        ..minimal("prepare = [['join']]")
    };
    fs::create_dir_all(launch.data.join("log")).unwrap();
    assert!(launch.begin_preparation().unwrap().is_none());
}

#[test]
fn data_behind_a_symbolic_link_is_not_erased() {
    let directory = tempfile::tempdir().unwrap();
    let [data, outside] = ["data", "outside"].map(|name| directory.path().join(name));
    fs::create_dir(&outside).unwrap();
    fs::write(outside.join("wal"), "").unwrap();
    std::os::unix::fs::symlink(&outside, &data).unwrap();

    erase(&data).unwrap_err();
    assert!(outside.join("wal").exists());
}
