/** No leader can refuse what a program's own state machine writes, so every copy must take it. */
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { mebibyte } from "../../../src/domain/Limits.ts"
import {
  NodeName,
  NodeProcedures,
  Replica,
  restoreSnapshot,
  runProcedure,
  Sealog,
  StateMachine
} from "../../../src/index.ts"
import { MemoryDatabase, SharedLogMemory, SharedNode } from "../../../src/shared.ts"
import { kek } from "../../support/MemoryNode.ts"
import { temporaryDirectory } from "../../support/ProcessSealog.ts"

const key = Buffer.alloc(1_024, 1)
/** A request stores a value of the given length. A query lists the lengths from the given key on. */
const machine = Layer.succeed(StateMachine, {
  apply: (request, values) => {
    values.put(key, Buffer.alloc(Number(Buffer.from(request))))
    return request
  },
  read: (from, values) => {
    const { entries } = values.range({ from, until: Buffer.alloc(9_000, 2), limit: 9, bytesMax: 9 })
    return Buffer.from(entries.map(({ value }) => value.length).join())
  }
})
const parts = Layer.merge(machine, kek())
const nodeName = NodeName.make("n1")
const store = (length: number) => Replica.use(({ propose }) => propose(Buffer.from(`${length}`)))
const lengthsFrom = (from: Uint8Array) =>
  Replica.use(({ read }) => Effect.map(read(from), (answer) => Buffer.from(answer).toString()))

it.live.each([8 * mebibyte - 100, 9 * mebibyte])(
  "a value of %i bytes survives the encryption, a snapshot in a database, and a backup",
  (length) =>
    Effect.gen(function* () {
      const folder = yield* temporaryDirectory
      const [file, directory] = [join(folder, "backup"), join(folder, "restored")]
      const log = SharedLogMemory.layer({ database: new MemoryDatabase(), log: "large" })
      const onShared = Effect.provide(Layer.provide(SharedNode.layer({ beginSealed: false }), log))
      const encrypt = runProcedure(NodeProcedures.encryptEverything())
      expect((yield* onShared(Effect.andThen(store(length), encrypt))).isClean).toBe(true)
      yield* onShared(runProcedure(NodeProcedures.saveSnapshot({ to: file })))
      yield* runProcedure(restoreSnapshot({ from: file, directory, nodeName }))
      expect(
        yield* Effect.provide(
          lengthsFrom(key),
          Sealog.layer({ directory, nodeName, beginSealed: false })
        )
      ).toBe(`${length}`)
    }).pipe(Effect.provide(parts))
)

it.live("a range takes bounds that are longer than any key of LMDB", () =>
  Effect.gen(function* () {
    const onNode = Effect.provide(
      Sealog.layer({ directory: yield* temporaryDirectory, nodeName, beginSealed: false })
    )
    yield* onNode(store(5))
    const bounds = [Buffer.alloc(9_000, 0), Buffer.alloc(9_000, 1)]
    expect(yield* onNode(Effect.forEach(bounds, lengthsFrom))).toEqual(["5", ""])
  }).pipe(Effect.provide(parts))
)
