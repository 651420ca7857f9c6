// ordeal client for one node: reads JSON requests on stdin and writes JSON responses on stdout.
//
// ok: the operation took effect, with this result.
// fail: it definitely did not take effect, for example because no connection was established.
// info: the outcome is unknown, for example because the connection broke after the request was sent.
// Never retry a request.
import http from "node:http";
import { createInterface } from "node:readline";

const node = process.argv[2];

/** The status and the body, or an answer that says why there are none. */
function ask({ f, key, value, timeout_ms: within }) {
  const method = f === "read" ? "GET" : "PUT";
  const headers = {};
  if (f === "cas") {
    headers["If-Match"] = String(value[0] ?? "");
    value = value[1];
  }
  return new Promise((told) => {
    let isConnected = false;
    const lost = (error) => told({ [isConnected ? "info" : "fail"]: String(error) });
    // Without an agent each request has a connection of its own: a kept one may be closed meanwhile.
    const request = http.request(`http://${node}/${key}`, { method, headers, agent: false });
    const timer = setTimeout(() => request.destroy(new Error("timed out")), 0.9 * within);
    request.on("socket", (socket) => socket.on("connect", () => (isConnected = true)));
    request.on("error", lost);
    request.on("close", () => clearTimeout(timer));
    request.on("response", (response) => {
      const parts = [];
      response.on("error", lost);
      response.on("data", (part) => parts.push(part));
      response.on("end", () => told({ status: response.statusCode, body: Buffer.concat(parts) }));
    });
    request.end(f === "read" ? "" : String(value));
  });
}

/** What the node says is handed on, also where it is no number: nobody wrote such a thing. */
function valueOf(body) {
  const text = body.toString();
  return /^[+-]?\d{1,18}$/.test(text) ? BigInt(text).toString() : JSON.stringify(text);
}

/** The answer as it stands in the line: a number of JavaScript would lose digits. */
async function answer(request) {
  const { status, body, ...unanswered } = await ask(request);
  if (status === undefined) return JSON.stringify(unanswered).slice(1, -1);
  if (status === 503) return '"fail":"the node could not reach n1"';
  const { f } = request;
  if (f === "read" && status === 200) return `"ok":${valueOf(body)}`;
  if (f === "read" && status === 404) return '"ok":null';
  if (f === "cas" && [200, 412].includes(status)) return `"ok":${status === 200}`;
  return f === "write" && status === 200 ? '"ok":null' : `"info":"status ${status}"`;
}

console.log("ready");
for await (const line of createInterface({ input: process.stdin })) {
  const request = JSON.parse(line);
  console.log(`{"id":${request.id},${await answer(request)}}`);
}
