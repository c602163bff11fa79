#!/usr/bin/env node
/**
 * `dist/main.js`, the entry point of the command. If Node is too old, it prints the version that it needs.
 * It therefore uses only old syntax, and loads nothing of Sealog before that check.
 * Proof: `test/package/Package.test.ts`.
 */
import { readFileSync } from "node:fs"

const manifest = JSON.parse(readFileSync(new URL("../package.json", import.meta.url), "utf8"))
const versionMin = manifest.engines.node.replace(">=", "")
const [major, minor] = process.versions.node.split(".").map(Number)
const [majorMin, minorMin] = versionMin.split(".").map(Number)

if (major > majorMin || (major === majorMin && minor >= minorMin)) {
  import("./command/main.js")
} else {
  console.error(
    `sealog: needs Node ${versionMin} or later, and this is Node ${process.versions.node}`
  )
  process.exitCode = 1
}
