// Usage: program.mjs DIRECTORY IP PORT. See ../instruments.rs.

import assert from "node:assert";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { open, rename, stat } from "node:fs/promises";
import { connect } from "node:net";

const [directory, ip, port] = process.argv.slice(2);

const before = Date.now();
assert(performance.timeOrigin <= Date.now() + 1 && before <= new Date().getTime());
console.log("clocks agree");

const began = performance.now();
assert.equal(Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20), "timed-out");
assert(performance.now() - began >= 19);
console.log("wait timed out on time");

const file = await open(`${directory}/new`, "w");
await file.write("hello");
await file.sync();
await file.close();
await rename(`${directory}/new`, `${directory}/file`);
const status = await stat(`${directory}/file`);
assert(before <= status.mtimeMs && status.mtimeMs <= Date.now() + 1);
console.log(`file has ${status.size} bytes and a current time`);

const stream = connect(Number(port), ip);
stream.write("ping");
const [reply] = await once(stream, "data");
stream.destroy();
console.log(`server sent ${reply}`);

const [code] = await once(spawn("sh", ["-c", "exit 7"]), "exit");
console.log(`child exited with ${code}`);
