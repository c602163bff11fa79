/** SPEC §23: which processes belong to the command of `sealog lock`. */
import { spawn } from "node:child_process"
import { randomUUID } from "node:crypto"
import { once } from "node:events"
import { beforeEach, expect, it, onTestFinished } from "vitest"
import { hangMillis } from "../../../scripts/processes/HangGuard.ts"
import * as Descendants from "../../../src/layers/command/Descendants.ts"

beforeEach((context) => context.skip(process.platform !== "linux", "only Linux has /proc"))

const { search, signal, startOf } = Descendants.make()

/** Starts a shell that has a token, and its child. The family knows neither the token nor the processes. */
async function start() {
  const token = randomUUID()
  const shell = spawn("sh", ["-c", `sleep ${hangMillis / 1_000} & echo $!; wait`], {
    env: { ...process.env, TOKEN: token }
  })
  const [parent, child] = [shell.pid!, Number(await once(shell.stdout, "data"))]
  const starts = { [parent]: startOf(parent), [child]: startOf(child) }
  const family = { token: randomUUID(), since: startOf(process.pid), starts: {} }
  onTestFinished(() => signal(search({ ...family, starts }), "SIGKILL"))
  return { family, parent, shell, starts, token }
}

it("a search finds the child of a known process, and a signal ends both", async () => {
  const { family, parent, shell, starts } = await start()
  const found = search({ ...family, starts: { [parent]: startOf(parent) } })
  expect(found.starts).toEqual(starts)
  signal(found, "SIGKILL")
  // The pipes close only once the child has ended too.
  await once(shell, "close")
})

it("a search finds unknown processes by their token", async () => {
  const { family, starts, token } = await start()
  expect(search({ ...family, token }).starts).toEqual(starts)
})

it("a search leaves out a later process that has the id of a known one", async () => {
  const { family, parent } = await start()
  expect(search({ ...family, starts: { [parent]: startOf(parent) - 1 } }).starts).toEqual({})
})
