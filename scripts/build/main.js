#!/usr/bin/env node
/**
 * `dist/main.js`, the entry point of the command. If Node is too old, it prints the version that it needs.
 * It therefore uses only old syntax, and loads nothing of Sealog before that check.
 * Proof: `test/package/Package.test.ts`, `test/scripts/Launcher.test.ts`.
 */
import { readFileSync } from "node:fs"

const manifest = JSON.parse(readFileSync(new URL("../package.json", import.meta.url), "utf8"))
const versionMin = manifest.engines.node.replace(">=", "")
const [major, minor] = process.versions.node.split(".").map(Number)
const [majorMin, minorMin] = versionMin.split(".").map(Number)

if (major > majorMin || (major === majorMin && minor >= minorMin)) {
  // Process 1, as in a container, ignores a signal that has no handler. The command sets its own once loaded.
  const signals = process.pid === 1 ? ["SIGINT", "SIGTERM"] : []
  const exit = (signal) => process.exit(signal === "SIGINT" ? 130 : 143)
  for (const signal of signals) process.on(signal, exit)
  import("./command/main.js").then(() => {
    for (const signal of signals) process.off(signal, exit)
  })
} else {
  console.error(
    `sealog: needs Node ${versionMin} or later, and this is Node ${process.versions.node}`
  )
  process.exitCode = 1
}
