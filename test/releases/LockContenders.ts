/**
 * Two clients of this release and the command of an earlier release, which all take one lock again and again.
 *
 * A holder appends its fencing number to a file when it enters, and again when it leaves. So the file shows
 * an overlap, whatever the cluster reports.
 */
import { appendFileSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { assert } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import { hangMillis } from "../../scripts/processes/HangGuard.ts"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import { SealogClient, SealogLocks } from "../../src/client.ts"
import { temporaryDirectory } from "../support/ProcessSealog.ts"

export const lockName = "job"

/** A client's lease outlasts every wait, so no expiry can hide a lost release. */
const ttlMillis = 2 * hangMillis

const turnOfClient = Effect.fnUntraced(function* (endpoints: ReadonlyArray<string>, file: string) {
  const client = SealogClient.layer({ endpoints, deadline: hangMillis })
  const locks = yield* Layer.build(Layer.provide(SealogLocks.layer({ ttl: ttlMillis }), client))
  return Effect.gen(function* () {
    const { fencing } = yield* SealogLocks.Holding
    appendFileSync(file, `${fencing}\n`)
    yield* Effect.sleep("20 millis")
    appendFileSync(file, `${fencing}\n`)
  }).pipe(SealogLocks.withLock(lockName), Effect.provide(locks))
})

const script = 'echo $SEALOG_FENCING >>"$0"; sleep 0.02; echo $SEALOG_FENCING >>"$0"'

/** A command that exits during an election may leave its lock to expire, so its lease is shorter. */
const turnOfCommand = (program: string, endpoints: ReadonlyArray<string>, file: string) =>
  NodeProcess.runReleased(
    program,
    ...["lock", lockName, "--ttl", "60s", "--endpoint", endpoints.join(",")],
    ...["--", "sh", "-c", script, file]
  ).pipe(Effect.map(({ code, stderr }) => assert.strictEqual(code, 0, stderr)))

/** Starts the contenders. `program` is the command of the earlier release. */
export const start = Effect.fnUntraced(function* (
  program: string,
  endpoints: ReadonlyArray<string>
) {
  const file = join(yield* temporaryDirectory, "turns")
  let isOver = false
  let turnCount = 0
  const contenders = [
    turnOfClient(endpoints, file),
    turnOfClient(endpoints.toReversed(), file),
    Effect.succeed(turnOfCommand(program, endpoints, file))
  ].map((open) => ({ open, turnEnded: Latch.makeUnsafe() }))
  const contend = Effect.fnUntraced(function* ({ open, turnEnded }: (typeof contenders)[number]) {
    const turn = yield* open
    while (!isOver) {
      yield* turn
      turnCount += 1
      yield* turnEnded.release
    }
  }, Effect.scoped)
  const together = { concurrency: "unbounded" } as const
  const fiber = yield* Effect.forkScoped(Effect.forEach(contenders, contend, together))
  return {
    /** Waits until every contender has ended another turn. `after` names the step for the timeout error. */
    more: (after: string) =>
      Effect.forEach(contenders, ({ turnEnded }) => turnEnded.await, together).pipe(
        Effect.raceFirst(Fiber.join(fiber)),
        Effect.timeoutOrElse({
          duration: hangMillis,
          orElse: () => Effect.die(new Error(`a contender gets no turn after ${after}`))
        })
      ),
    /** Stops the contenders. Asserts that no turns overlapped, and that the fencing numbers rose. */
    heldInTurn: Effect.gen(function* () {
      isOver = true
      yield* Fiber.join(fiber)
      const numbers = readFileSync(file, "utf8").trim().split("\n").map(Number)
      const rising = [...new Set(numbers)].toSorted((a, b) => a - b)
      assert.lengthOf(rising, turnCount)
      assert.deepStrictEqual(
        numbers,
        rising.flatMap((fencing) => [fencing, fencing])
      )
    })
  }
})
