/** SPEC §21: with a recovery slot, each command and procedure that changes the fingerprint says so. */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Scope from "effect/Scope"
import { ClusterOperations, changeKek } from "../../../src/client.ts"
import {
  EncryptionAdmin,
  KekProvider,
  KeyEncryptionKey,
  MemoryDisk,
  NodeName,
  NodeProcedures,
  runProcedure,
  Sealog
} from "../../../src/index.ts"
import * as FingerprintChange from "../../../src/layers/procedures/FingerprintChange.ts"
import { answering } from "../../support/Answering.ts"
import { LogLines } from "../../support/LogLines.ts"
import { sealog, succeed, temporaryDirectory } from "../../support/ProcessSealog.ts"
import { servedNodeAt } from "../../support/ServedNode.ts"
import { clientAt } from "./Program.ts"

const keyOf = (value: number) => new KeyEncryptionKey(Buffer.alloc(32, value))
const warningOf = (fingerprint: string | undefined) =>
  `the cluster's fingerprint has changed; write down the new one with each recovery key (safe), and keep the old one for older backups: --fingerprint ${fingerprint?.slice(0, 32)}`

/** A source of the KEK 1, until `install` replaces it with the KEK 2. */
const makeSource = () => {
  let current = keyOf(1)
  const install = Effect.sync(() => {
    current = keyOf(2)
  })
  const load = Effect.sync(() => current)
  return { install, layer: Layer.succeed(KekProvider, { source: "the test", load }) }
}

const setUp = Effect.fnUntraced(function* (hasRecovery: boolean) {
  const { install, layer } = makeSource()
  const { address } = yield* servedNodeAt({ kek: layer })
  const to = ["--endpoint", address]
  const run = (line: string) => sealog(...line.split(" "), ...to)
  const prepare = (line: string) => succeed(...line.split(" "), ...to)
  const kekFile = join(yield* temporaryDirectory, "kek")
  writeFileSync(kekFile, Buffer.alloc(32, 2), { mode: 0o600 })
  yield* prepare("encryption enable --yes")
  if (hasRecovery) yield* prepare("encryption slot add safe --recovery")
  const asProgram = yield* clientAt(address)
  const status = asProgram(ClusterOperations.use((cluster) => cluster.encryptionStatus()))
  return { asProgram, install, kekFile, prepare, run, status }
})

type Cluster = Effect.Success<ReturnType<typeof setUp>>

/** Each case prepares the cluster, and returns the command that changes the fingerprint. */
const changes: Record<string, (cluster: Cluster) => Effect.Effect<string, unknown>> = {
  "access renew-key": () => Effect.succeed("access renew-key"),
  "rotate-kek": ({ install, kekFile }) =>
    Effect.as(install, `encryption rotate-kek next --kek-file ${kekFile}`),
  "slot remove": ({ kekFile, prepare }) =>
    Effect.as(
      prepare(`encryption slot add next --kek-file ${kekFile}`),
      "encryption slot remove next"
    ),
  "retire-dek": Effect.fnUntraced(function* ({ prepare }) {
    const rotation = yield* prepare("encryption rotate-dek --purpose storage --json")
    yield* prepare("encryption rewrite")
    yield* prepare("encryption scrub --again")
    return `encryption retire-dek ${JSON.parse(rotation).replacedKeyId}`
  })
}

const linesOn = (stderr: string) => stderr.split("\n").filter((line) => /fingerprint/.test(line))

describe.each([true, false])("a command, where a recovery slot exists: %s", (hasRecovery) => {
  it.live.each(Object.keys(changes))("`%s` warns only if that slot exists", (name) =>
    Effect.gen(function* () {
      const cluster = yield* setUp(hasRecovery)
      const line = yield* changes[name]!(cluster)
      const before = yield* cluster.status
      const { code, stderr } = yield* cluster.run(line)
      const { fingerprint } = yield* cluster.status
      expect(code, stderr).toBe(0)
      expect(fingerprint).not.toBe(before.fingerprint)
      expect(linesOn(stderr)).toEqual(hasRecovery ? [`warning: ${warningOf(fingerprint)}`] : [])
    })
  )
})

it.live("a command that leaves the fingerprint as it is does not warn", () =>
  Effect.gen(function* () {
    const { run } = yield* setUp(true)
    expect(yield* run("encryption slot remove absent")).toMatchObject({ code: 0, stderr: "" })
    for (const line of ["encryption retire-dek 5", "member remove absent --compromised"]) {
      const { code, stderr } = yield* run(line)
      expect([code, linesOn(stderr)]).toEqual([1, []])
    }
  })
)

describe("a program's procedure logs the warning", () => {
  const next = { name: "next", kek: keyOf(2) }
  const messagesOf = ({ warnings }: LogLines) => warnings.map(({ message }) => message)

  it.live("as a client", () =>
    Effect.gen(function* () {
      const { asProgram, install, status } = yield* setUp(true)
      const lines = new LogLines()
      yield* install
      yield* asProgram(Effect.provide(runProcedure(changeKek(next)), Logger.layer([lines.logger])))
      expect(messagesOf(lines)).toEqual([warningOf((yield* status).fingerprint)])
    })
  )

  it.live("on its own node", () => {
    const { install, layer } = makeSource()
    const options = { disk: new MemoryDisk(), nodeName: NodeName.make("n1"), beginSealed: true }
    return Effect.gen(function* () {
      const admin = yield* EncryptionAdmin
      const lines = new LogLines()
      const logged = Effect.provide(Logger.layer([lines.logger]))
      const { replacedKeyId: keyId } = yield* runProcedure(
        NodeProcedures.rotateDek({ purpose: "storage" })
      )
      yield* admin.addSlot({ name: "safe", kind: "recovery", publicKey: keyOf(3).slotKey })
      yield* logged(runProcedure(NodeProcedures.retireDek({ keyId })))
      const first = admin.status().fingerprint
      yield* install
      const { exposedKeys, fingerprint } = yield* logged(
        runProcedure(NodeProcedures.changeKek(next))
      )
      yield* logged(runProcedure(NodeProcedures.retireDek({ keyId: exposedKeys[0]! })))
      expect(messagesOf(lines)).toEqual([warningOf(first), warningOf(fingerprint)])
    }).pipe(
      Effect.provide(Sealog.layerKvMemory(options)),
      Effect.provide([layer, Logger.layer([])])
    )
  })
})

describe("FingerprintChange.watch", () => {
  const [old, fresh] = ["a".repeat(64), "b".repeat(64)]
  /** Watches a follower that shows `fingerprint` only after it has caught up, or that is gone by then. */
  const warningsAfter = Effect.fnUntraced(function* (
    exit: Exit.Exit<void, string>,
    fingerprint: string | undefined
  ) {
    let shown: string | undefined = old
    const kek = { slots: [{ name: "safe", kind: "recovery" }] }
    const client = answering({
      EncryptionStatus: Effect.suspend(() =>
        shown === undefined ? Effect.fail("gone") : Effect.succeed({ fingerprint: shown, kek })
      ),
      CatchUp: () =>
        Effect.sync(() => {
          shown = fingerprint
          return { isConfirmed: true }
        })
    })
    const warnings: Array<string> = []
    const scope = yield* Scope.make()
    const watch = FingerprintChange.watch(client, (texts) =>
      Effect.sync(() => void warnings.push(...texts))
    )
    yield* Scope.provide(watch, scope)
    yield* Scope.close(scope, exit)
    return warnings
  })

  it.effect("waits for a follower, and warns even if the command has failed since the change", () =>
    Effect.gen(function* () {
      expect(yield* warningsAfter(Exit.void, fresh)).toEqual([warningOf(fresh)])
      expect(yield* warningsAfter(Exit.fail("later"), fresh)).toEqual([warningOf(fresh)])
      expect(yield* warningsAfter(Exit.fail("refused"), old)).toEqual([])
    })
  )

  it.effect("says how to check after an interruption, or if the node is gone", () =>
    Effect.gen(function* () {
      const doubt = [expect.stringMatching(/may have changed; `sealog encryption status --json`/)]
      expect(yield* warningsAfter(Exit.interrupt(), fresh)).toEqual(doubt)
      expect(yield* warningsAfter(Exit.void, undefined)).toEqual(doubt)
    })
  )
})
