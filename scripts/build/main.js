#!/usr/bin/env node
/**
 * `dist/main.js`, the entry point of the command. If Node is too old, it prints the version that it needs.
 * It therefore uses only old syntax, and loads nothing of Sealog before that check. It also turns on the
 * compile cache, which covers only the modules that load afterwards.
 * Proof: `test/package/Package.test.ts`, `test/scripts/Launcher.test.ts`.
 */
import { lstatSync, mkdirSync, readFileSync, statSync } from "node:fs"
import nodeModule from "node:module"
import { fileURLToPath } from "node:url"

/**
 * Keeps Node's compile cache beside the command's code. Node runs what it finds there, so only the owner of
 * the code may be able to write it. Another account only reads it, and only if root owns it, as in the image.
 * Root therefore leaves no files in another account's installation.
 */
function enableCompileCache() {
  const code = fileURLToPath(new URL("./command", import.meta.url))
  const folder = `${code}/cache`
  try {
    const owner = statSync(code).uid
    const isOwner = process.geteuid() === owner
    if (!isOwner && owner !== 0) return
    if (isOwner) mkdirSync(folder, { mode: 0o700, recursive: true })
    const cache = lstatSync(folder)
    // Node creates a folder inside by the umask, so a cache that gets written must be closed to others.
    const forbiddenBits = isOwner ? 0o077 : 0o022
    if (cache.isDirectory() && cache.uid === owner && (cache.mode & forbiddenBits) === 0)
      nodeModule.enableCompileCache(folder)
  } catch (_) {
    // The installation is read-only, or has no cache. The command only starts more slowly.
  }
}

const manifest = JSON.parse(readFileSync(new URL("../package.json", import.meta.url), "utf8"))
const versionMin = manifest.engines.node.replace(">=", "")
const [major, minor] = process.versions.node.split(".").map(Number)
const [majorMin, minorMin] = versionMin.split(".").map(Number)

if (major > majorMin || (major === majorMin && minor >= minorMin)) {
  // Process 1, as in a container, ignores a signal that has no handler. The command sets its own once loaded.
  const signals = process.pid === 1 ? ["SIGINT", "SIGTERM"] : []
  const exit = (signal) => process.exit(signal === "SIGINT" ? 130 : 143)
  for (const signal of signals) process.on(signal, exit)
  enableCompileCache()
  import("./command/main.js").then(() => {
    for (const signal of signals) process.off(signal, exit)
  })
} else {
  console.error(
    `sealog: needs Node ${versionMin} or later, and this is Node ${process.versions.node}`
  )
  process.exitCode = 1
}
