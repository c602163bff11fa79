/**
 * Decides how long one attempt of a statement may take, so that a slow link is not taken for a dead one
 * (SPEC §25).
 *
 * A response shows its progress, so the limit begins again with every byte that arrives. An upload shows
 * none, so it gets more time once an upload has timed out.
 * Proof: `test/layers/replication/postgres/StatementDeadline.test.ts`, `SlowLink.test.ts`.
 */
import type { Duplex } from "node:stream"
import * as Effect from "effect/Effect"
import type { Connection } from "effect/sql/SqlConnection"
import type { SqlError } from "effect/sql/SqlError"
import { linkBytesPerMilliMin, sharedCommitBytesMax } from "../../../domain/Limits.ts"
import * as ReadableError from "../../../domain/ReadableError.ts"
import * as Detached from "../../base/runtime/Detached.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import type { Pool } from "./Pool.ts"

export class NoAnswer extends ReadableError.Tagged("NoAnswer")<{ readonly message: string }> {}

export const noAnswer = (message: string): Effect.Effect<never, NoAnswer> =>
  Effect.fail(new NoAnswer({ message }))

type Answer<A> = Effect.Effect<A, SqlError | NoAnswer>

/** Runs `use`, which uploads `bytes`, on a pooled connection. */
type WithConnection = <A>(bytes: number, use: (connection: Connection) => Answer<A>) => Answer<A>

const slowestMillisPerByte = 1 / linkBytesPerMilliMin
/** This many uploads can share the slowest link, as a default pool's connections do. */
const sharersMax = 4
/** Enough for the largest commit. The default `patience` then leaves time for another attempt. */
const uploadMillisMax = sharedCommitBytesMax * slowestMillisPerByte

const raised = (millisPerByte: number): number =>
  Math.min(Math.max(2 * millisPerByte, slowestMillisPerByte), sharersMax * slowestMillisPerByte)

export function make(pool: Pool, answerMillis: number): WithConnection {
  /** The time that an upload gets for each byte, in addition to `answerMillis`. Only a time-out raises it. */
  let millisPerByte = 0
  // A `password` Effect can fail only with a defect, whose text could hold the secret.
  const reserve = Effect.catchDefect(pool.reserve, () =>
    noAnswer(
      "a defect occurred while connecting; check the password file, or the `password` Effect of the client"
    )
  )
  return <A>(bytes: number, use: (connection: Connection) => Answer<A>) =>
    Effect.flatMap(RunningClock.now, (now) => {
      // The time of a smaller statement says nothing about the link's rate.
      const isLarge = 2 * sharersMax * bytes * slowestMillisPerByte > answerMillis
      let stage: "connecting" | "testing" | "sent" = "connecting"
      let limitMillis = answerMillis
      let sinceMillis = now()
      const restart = (): void => {
        sinceMillis = now()
      }
      const work = Effect.gen(function* () {
        const connection = yield* reserve
        // If the limit also covered the wait for a connection, a busy pool would cancel every statement.
        restart()
        stage = "testing"
        const uploadMillis = isLarge
          ? Math.floor(Math.min(bytes * millisPerByte, uploadMillisMax))
          : 0
        // After a failover, the pool's other connections are dead too. None of them gets the longer limit.
        if (uploadMillis > answerMillis) yield* connection.execute("SELECT 1", [], undefined)
        stage = "sent"
        limitMillis += uploadMillis
        const sentAtMillis = now()
        const socket = socketOf(connection)?.on("data", restart)
        const result = yield* Effect.ensuring(
          use(connection),
          Effect.sync(() => socket?.off("data", restart))
        )
        if (isLarge) millisPerByte = Math.min(millisPerByte, (2 * (now() - sentAtMillis)) / bytes)
        return result
      })
      const timeOut: Answer<never> = Effect.suspend(() => {
        const remainingMillis = sinceMillis + limitMillis - now()
        if (remainingMillis >= 1)
          return Effect.andThen(RunningClock.sleep(remainingMillis), timeOut)
        if (stage === "connecting")
          return noAnswer(`no connection within ${answerMillis} ms: ${pool.shortage}`)
        if (stage === "sent" && isLarge) millisPerByte = raised(millisPerByte)
        return noAnswer(`no answer within ${limitMillis} ms`)
      })
      return Effect.raceFirst(Detached.run(Effect.scoped(work)), timeOut)
    })
}

/** `@effect/sql-pg` reports no progress, so this reaches its private socket, as `CancelledCommits` does. */
const socketOf = (connection: Connection): Duplex | undefined =>
  (connection as { connection?: { base?: { session?: { socket?: Duplex } } } }).connection?.base
    ?.session?.socket
