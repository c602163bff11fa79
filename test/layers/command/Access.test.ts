/** Which file `sealog access add` leaves, and what the commands say of an edited or outdated file. */

import { existsSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import { connect } from "../../../src/client.ts"
import type { Pin } from "../../../src/domain/Ids.ts"
import * as Level from "../../../src/domain/membership/level/Level.ts"
import { AccessAdmin } from "../../../src/services/membership/AccessAdmin.ts"
import * as CommandInProcess from "../../support/CommandInProcess.ts"
import * as Process from "../../support/ProcessSealog.ts"
import { servedNode, servedNodeAt, serving } from "../../support/ServedNode.ts"
import { proxy } from "../../support/StubNode.ts"

it.live(
  "`access list` advises comparing fingerprints if the cluster does not know whether a client's access file is up to date",
  () =>
    Effect.gen(function* () {
      const directory = yield* Process.temporaryDirectory
      const { address } = yield* servedNodeAt({ level: Level.fingerprintTracking - 1 })
      const run = Effect.fnUntraced(function* (...line: ReadonlyArray<string>) {
        const ended = yield* Process.sealog(...line)
        assert.strictEqual(ended.code, 0, ended.stderr)
        return ended.stdout
      })
      const admin = join(directory, "ops")
      yield* run("encryption", "enable-storage-envelope", "--endpoint", address)
      const add = ["access", "add", "ops", "--role", "admin", "--out", admin]
      yield* run(...add, "--endpoint", address)
      const list = ["access", "list", "--access", admin]
      expect(yield* run(...list)).toMatch(/^ops +admin +all keys +up to date$/m)

      yield* run("access", "renew-key", "--access", admin)
      const listed = yield* run(...list)
      expect(listed).toMatch(/^ops +admin +all keys +not known$/m)
      expect(listed).toMatch(
        /\n\nthe new fingerprint is [0-9a-f]{64}; for each client marked "not known", compare this fingerprint with the one in that client's access file\n$/
      )
    })
)

type Add = AccessAdmin["Service"]["add"]

/** Starts the first `access add` through a proxy. `change` alters the node's answer to the grant. */
const firstGrant = Effect.fnUntraced(function* (
  change: (answer: ReturnType<Add>) => ReturnType<Add>
) {
  const out = join(yield* Process.temporaryDirectory, "my ops")
  const { address, node } = yield* servedNode
  yield* Process.sealog("encryption", "enable-storage-envelope", "--endpoint", address)
  const admin = Context.get(node, AccessAdmin)
  const add: Add = (grant) => change(admin.add(grant))
  const served = yield* serving(Context.add(node, AccessAdmin, { ...admin, add }))
  const { cut, endpoint } = yield* proxy(served.endpoint)
  const line = ["access", "add", "ops", "--role", "admin", "--out"]
  const command = yield* CommandInProcess.start([...line, out], { defaultTarget: endpoint })
  return { command, cut, line, out }
})

it.live.each(["loses its answer", "is interrupted"])(
  "an `access add` that %s keeps its file, and a refused one leaves none",
  (fate) =>
    Effect.gen(function* () {
      const granted = yield* Deferred.make<void>()
      const { command, cut, line, out } = yield* firstGrant(
        Effect.andThen(Effect.andThen(Deferred.succeed(granted, undefined), Effect.never))
      )
      yield* Deferred.await(granted)
      yield* fate === "is interrupted" ? command.interrupt : cut
      const { code, stderr } = yield* command.end
      expect(code).toBe(fate === "is interrupted" ? 130 : 1)
      expect(stderr).toContain(`${out} is kept`)
      expect(stderr).toContain(`sealog status --access '${out}'`)
      expect(stderr).not.toContain("AccessDenied")

      const again = yield* Process.sealog(...line, `${out}2`, "--access", out)
      Process.assertRefused(again, /already has access/)
      expect(existsSync(`${out}2`)).toBe(false)
    })
)

it.live("`access add` writes the new fingerprint if the cluster key was renewed meanwhile", () =>
  Effect.gen(function* () {
    const fingerprint = "ab".repeat(32) as Pin
    const { command, out } = yield* firstGrant(Effect.as({ fingerprint, wasAlready: false }))
    expect((yield* command.end).code).toBe(0)
    expect(JSON.parse(readFileSync(out, "utf8"))).toMatchObject({ fingerprint })
  })
)

it.live("a command and a program name the form of `endpoints` after a slip there", () =>
  Effect.gen(function* () {
    const path = join(yield* Process.temporaryDirectory, "edited")
    const access = JSON.stringify({ endpoints: "a:1", secret: "" })
    writeFileSync(path, access, { mode: 0o600 })
    const form = /`endpoints` must be a list of HOST:PORT/
    Process.assertRefused(yield* Process.sealog("status", "--access", path), form)
    yield* Effect.promise(() => expect(connect({ access })).rejects.toThrow(form))
  })
)
