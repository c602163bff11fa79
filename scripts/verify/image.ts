/**
 * `npm run -s verify -- image`: builds `deploy/Containerfile`, and runs the cluster of
 * `deploy/kubernetes.yaml` in that image, as `test/deploy/Kubernetes.test.ts` does with this checkout.
 *
 * It contacts no image registry: it builds the base image from Debian and the running Node. It needs root,
 * `buildah`, `debootstrap` and the tools that `npm run -s verify -- machines` needs. The exit code is 0 only
 * if the cluster test passes.
 */
import { spawnSync } from "node:child_process"
import { appendFileSync, cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import * as Hosts from "../../test/machines/Hosts.ts"
import * as ScriptCommand from "../ScriptCommand.ts"

await ScriptCommand.parse("image", {})
const root = join(import.meta.dirname, "../..")
const folder = mkdtempSync(join(tmpdir(), "sealog-image-"))

/** Runs a command and returns its stdout. Its stderr goes to the terminal. */
const run = (command: string, ...args: ReadonlyArray<string>): string => {
  const { error, status, stdout } = spawnSync(command, args, {
    cwd: root,
    encoding: "utf8",
    stdio: ["ignore", "pipe", "inherit"]
  })
  if (status !== 0)
    throw new Error(`${command} ${args.join(" ")}: ${error ?? `exit code ${status}`}`)
  return stdout.trim()
}

const store = ["--root", join(folder, "images"), "--runroot", join(folder, "run")]
const buildah = (...args: ReadonlyArray<string>) => run("buildah", ...store, ...args)

/** Builds a local stand-in for the named base image, with only the parts that Sealog needs. */
function makeBase(name: string) {
  const base = join(folder, "base")
  run("debootstrap", "--variant=minbase", "bookworm", base)
  cpSync(process.execPath, join(base, "usr/local/bin/node"))
  const npm = join(base, "usr/local/lib/node_modules/npm")
  const program = run("sh", "-c", 'realpath "$(command -v npm)"')
  cpSync(join(program, "../.."), npm, { recursive: true })
  symlinkSync("../lib/node_modules/npm/bin/npm-cli.js", join(base, "usr/local/bin/npm"))
  const authorities = process.env.NODE_EXTRA_CA_CERTS
  if (authorities !== undefined) {
    cpSync(authorities, join(base, "etc/authorities.pem"), { dereference: true })
    appendFileSync(join(npm, "npmrc"), "cafile=/etc/authorities.pem\n")
  }
  const container = buildah("from", "scratch")
  buildah("add", container, base, "/")
  buildah("commit", container, name)
}

function main(): number {
  const missing = Hosts.missing()
  if (missing !== undefined) throw new Error(missing)
  const file = "deploy/Containerfile"
  makeBase(/^FROM (\S+)$/m.exec(readFileSync(join(root, file), "utf8"))![1]!)
  buildah("build", "--isolation", "chroot", "--pull=never", "--tag", "sealog", "--file", file, ".")
  const image = buildah("mount", buildah("from", "--pull=never", "localhost/sealog"))
  const test = ["run", "test/deploy/Kubernetes.test.ts", "--testNamePattern", "runs a cluster"]
  const env = { ...process.env, SEALOG_TEST_IMAGE: image }
  const { status } = spawnSync("vitest", test, { cwd: root, env, stdio: "inherit" })
  buildah("rm", "--all")
  return status ?? 1
}

try {
  process.exitCode = main()
} catch (error) {
  console.error(`image: ${(error as Error).message}`)
  process.exitCode = 1
} finally {
  rmSync(folder, { recursive: true, force: true })
}
