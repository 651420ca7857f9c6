//! Tests where images come from: untrusted archives, the cache, and a private registry.

use super::builder::{Image, Layer, installed};
use super::{User, write_scripted_target};
use crate::prerequisite::as_root;
use crate::script::assert_contains;
use crate::{Finish, prerequisite, read, transcript, words};
use serde_json::json;
use std::fs;
use std::os::unix::fs::{MetadataExt as _, symlink};
use std::process::Command;
use tar::EntryType::{Char, Link, Regular, Symlink};

tests! {
    links_cannot_leave_the_root,
    invalid_archives_are_rejected_and_leave_nothing,
    plan_pins_the_digest_until_the_cache_is_cleaned: Cluster(6),
    name_is_resolved_once_through_a_private_registry: Cluster(8),
    next_engine_is_tried_and_pulls_a_missing_image,
}

const RUN: &str =
    "run --results . --target . --nodes 1 --nemesis none --time 1s --warm-up 0s --seed 1";

fn cached(user: &User) -> Vec<std::path::PathBuf> {
    let entries = fs::read_dir(user.path("cache/images")).unwrap();
    entries.map(|entry| entry.unwrap().path()).collect()
}

/// Converts a compose file that refers to `image`, which unpacks it. Returns the output.
fn unpack(user: &User, image: &str) -> String {
    let _ = fs::remove_dir_all(user.path("new"));
    let file = format!("services: {{a: {{image: {image}}}}}");
    user.write("compose.yaml", &file);
    user.expect(0, "target new new --from compose.yaml")
}

fn links_cannot_leave_the_root() {
    let user = User::current();
    user.write("outside/victim", "intact");
    let outside = user.path("outside");
    let layer = Layer::default().link(Symlink, "absolute", outside.to_str().unwrap());
    let layer = layer.link(Symlink, "relative", "../../../../../outside");
    let layer = layer.link(Symlink, "file", outside.join("victim").to_str().unwrap());
    let layer = layer.entry(Regular, ("setuid", ""), (0o6755, 0), b"");
    let layer = layer.entry(Char, ("device", ""), (0o666, 0), b"");
    let attack = ["absolute", "relative"]
        .iter()
        .fold(Layer::default(), |layer, link| {
            let layer = layer.file(&format!("{link}/.wh.victim"), "");
            let layer = layer.file(&format!("{link}/.wh..wh..opq"), "");
            layer.file(&format!("{link}/planted"), "")
        });
    let image = Image::new(&json!({}), &[layer, attack.file("file", "changed")]);
    image.save(&user.path("image.tar"));
    unpack(&user, "image.tar");
    assert_eq!(read(outside.join("victim")), "intact");
    assert_eq!(fs::read_dir(&outside).unwrap().count(), 1);
    let root = cached(&user)[0].join("rootfs");
    assert!(root.join("outside/planted").exists() && !root.join("device").exists());
    let confined = root.join(outside.strip_prefix("/").unwrap());
    assert!(confined.join("planted").exists());
    let mode = root.join("setuid").metadata().unwrap().mode();
    assert_eq!(mode & 0o7777, 0o755);
}

/// Returns images that must be rejected, each with the reason.
fn invalid_images(victim: &str) -> Vec<(&'static str, Image)> {
    let of = |layer: Layer| Image::new(&json!({}), &[layer]);
    let (empty, plain) = (
        Layer::default,
        || of(Layer::default().file("a", "contents")),
    );
    let mut huge = tar::Header::new_gnu();
    huge.set_path("huge").unwrap();
    huge.set_size(33 << 30);
    huge.set_cksum();
    let name = (tar::EntryType::GNULongName, vec![b'a'; 2 << 20]);
    let (mut foreign, mut missing, mut changed) = (plain(), plain(), plain());
    foreign.document["architecture"] = "s390x".into();
    missing.layers.clear();
    changed.layers[0][512] ^= 1;
    vec![
        ("parent", of(empty().file("a/../../b", ""))),
        ("whiteout", of(empty().file(".wh...", ""))),
        ("hard link", of(empty().link(Link, "a", victim))),
        ("loop", of(empty().link(Symlink, "a", "a").file("a/b", ""))),
        (
            "depth",
            of(empty()
                .link(Symlink, "a", &"b/".repeat(49))
                .link(Symlink, "a/a", &"b/".repeat(49))
                .file(&format!("a/a/{}c", "b/".repeat(40)), "")),
        ),
        ("size", of(Layer(huge.as_bytes().to_vec()))),
        (
            "header",
            of(empty().entry(name.0, ("name", ""), (0, 0), &name.1)),
        ),
        ("layers", Image::new(&json!({}), &vec![empty(); 257])),
        ("architecture", foreign),
        ("missing layer", missing),
        ("digest", changed),
    ]
}

fn invalid_archives_are_rejected_and_leave_nothing() {
    let user = User::current();
    let reject = |case: &str, source: &str| {
        let description = format!("name = 't'\nimage = '{source}'\ntest_commands = true");
        user.write("target.toml", &description);
        let printed = user.results().mask(&user.expect(64, RUN));
        assert!(cached(&user).is_empty(), "{case}");
        let error = printed.lines().find(|line| line.starts_with("ordeal: "));
        let words = error.unwrap().split(' ');
        let words = words.map(|it| if it.contains("sha256") { "DIGEST" } else { it });
        let error = Vec::from_iter(words).join(" ").replace("arm64", "amd64");
        format!("{case}: {error}\n")
    };
    user.write("victim", "");
    let mut errors = String::new();
    for (case, image) in invalid_images(user.path("victim").to_str().unwrap()) {
        image.save(&user.path("image.tar"));
        errors += &reject(case, "image.tar");
    }
    user.write("text.tar", &"text ".repeat(200));
    let image = Image::new(&json!({}), &[]);
    image.lay_out(&user.path("layout"));
    errors += &(reject("text", "text.tar") + &reject("absent", "absent.tar"));
    let members = (0..=10_000).fold(Layer::default(), |it, n| it.file(&n.to_string(), ""));
    fs::write(user.path("members.tar"), members.finish()).unwrap();
    errors += &reject("members", "members.tar");
    errors += &reject("tag", "layout#old");
    user.write(
        &format!("layout/blobs/sha256/{}", &image.digest()[7..]),
        "{}",
    );
    errors += &reject("configuration", "layout");
    insta::assert_snapshot!(errors);
}

fn plan_pins_the_digest_until_the_cache_is_cleaned() {
    let user = User::current();
    write_scripted_target(&user, "echo first; ready; exec sleep 99", "");
    user.expect(0, RUN);
    let (plan, name) = (user.read("plan.toml"), cached(&user).remove(0));
    let hex = &name.file_name().unwrap().to_str().unwrap()[..64];
    assert!(plan.contains(&format!("sha256:{hex}")), "{plan}");
    user.write("plan.toml", &plan);
    write_scripted_target(&user, "echo second; ready; exec sleep 99", "");
    user.expect(0, "run plan.toml --results . --yes");
    assert!(user.read("nodes/n1/log.txt").contains("first"));
    let in_use = fs::File::open(&name).unwrap();
    in_use.lock_shared().unwrap();
    user.expect(0, "clean --results . --images");
    assert_eq!(cached(&user), std::slice::from_ref(&name));
    in_use.unlock().unwrap();
    user.expect(0, "clean --results . --images");
    assert!(cached(&user).is_empty());
    let printed = user.expect(64, "run plan.toml --results . --yes");
    assert_contains(&printed, &[&format!("requires sha256:{hex}")]);
}

/// Starts a registry on loopback, pushes `image.tar`, and runs `$@` twice. It hides the machine's
/// container storage, which skopeo uses and only root may be able to read.
const WITH_REGISTRY: &str = "
    { [ ! -d /var/lib/containers ] || mount -t tmpfs none /var/lib/containers; } &&
    ip link set lo up && { docker-registry serve registry.yml >registry.log 2>&1 & } &&
    for attempt in $(seq 1200); do grep -q listening registry.log && break; sleep 0.1; done &&
    skopeo copy -q docker-archive:image.tar docker://127.0.0.1:5000/test:1 &&
    PATH=$PWD/engines \"$@\" && echo again >&2 && PATH=$PWD/engines \"$@\"";

fn name_is_resolved_once_through_a_private_registry() {
    let programs = ["skopeo", "docker-registry", "ip"].map(installed);
    let [Some(skopeo), Some(_), Some(_)] = programs else {
        prerequisite::missing("skopeo", "apt install skopeo docker-registry iproute2");
    };
    let user = User::current();
    write_scripted_target(&user, "ready; exec sleep 99", "");
    user.write(
        "target.toml",
        "name = 't'\nimage = '127.0.0.1:5000/test:1'\ntest_commands = true",
    );
    let storage = "storage: {filesystem: {rootdirectory: registry}}";
    user.write(
        "registry.yml",
        &format!("version: 0.1\n{storage}\nhttp: {{addr: '127.0.0.1:5000'}}"),
    );
    let registries = "[[registry]]\nlocation = '127.0.0.1:5000'\ninsecure = true\n";
    user.write(".config/containers/registries.conf", registries);
    // No other engine is in `PATH`, and the namespace reaches no other registry.
    fs::create_dir(user.path("engines")).unwrap();
    symlink(skopeo, user.path("engines/skopeo")).unwrap();
    let (run, mut command) = (user.command(RUN), Command::new("unshare"));
    command.args(words(as_root()));
    command.args(["--net", "--pid", "--fork", "--mount-proc"]);
    command.args(["sh", "-c", WITH_REGISTRY, "sh"]);
    command.arg(run.get_program()).args(run.get_args());
    command.envs([("NO_COLOR", "1"), ("PATH", prerequisite::path())]);
    command.env("HOME", user.path(""));
    let output = user.results().enter(command).exits(0);
    let printed = transcript(&output);
    let (first, second) = printed.split_once("again\n").unwrap();
    assert_contains(first, &["exporting"]);
    assert!(!second.contains("exporting"), "{printed}");
    assert_eq!(cached(&user).len(), 1);
}

fn next_engine_is_tried_and_pulls_a_missing_image() {
    let user = User::current();
    user.write("compose.yaml", "services: {a: {image: 'localhost/test:1'}}");
    let convert = |directory: &str| {
        let mut command = user.command(&format!("target new {directory} --from compose.yaml"));
        transcript(&command.env("PATH", user.path("engines")).finish())
    };
    assert!(convert("none").contains("none is installed"));
    user.write("engines/docker", "#!/bin/sh\necho no daemon >&2; exit 1");
    assert!(convert("failing").contains("no daemon"));
    let config = json!({"ExposedPorts": {"7000/tcp": {}}});
    Image::new(&config, &[]).save(&user.path("image.tar"));
    let podman = "#!/bin/sh\nPATH=/usr/bin:/bin; home=${0%/engines/*}\ncase $1 in\n\
                  image) cat $home/id;;\npull) echo 1234 >$home/id;;\n\
                  save) cp $home/image.tar $3;;\nesac";
    user.write("engines/podman", podman);
    let printed = convert("pulled");
    assert!(printed.contains("port 7000"), "{printed}");
    fs::remove_file(user.path("id")).unwrap();
    user.write("compose.yaml", "name: shop\nservices: {a: {build: .}}");
    assert!(convert("built").contains("local://shop-a") && !user.path("id").exists());
}
