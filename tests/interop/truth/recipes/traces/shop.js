// Writes the one log entry that its argument names.
const fs = require("node:fs");

function charge() {
  try {
    JSON.parse("{");
  } catch (cause) {
    throw new TypeError("payment failed", { cause });
  }
}

function report(action, ...words) {
  try {
    action();
  } catch (error) {
    console.error(...words, error);
  }
}

const now = new Date().toISOString();
({
  info: () => console.error(now, "INFO order placed"),
  json: () => console.error(JSON.stringify({ level: 40, time: Date.now(), msg: "stock is low" })),
  logged: () => report(charge, now, "ERROR cannot take the order"),
  printed: () => report(() => null.total),
  system: () => report(() => fs.readFileSync("missing")),
  rejected: () => Promise.reject(new RangeError("too many")),
  uncaught: charge,
})[process.argv[2]]();
