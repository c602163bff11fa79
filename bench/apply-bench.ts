/**
 * `npm run -s bench:apply`: measures how long a node takes to apply the session writes in its log, and to
 * expire the sessions. It also reports the longest turn of the event loop, during which the node cannot
 * answer requests.
 */

import { cp, mkdtemp, rm } from "node:fs/promises"
import { tmpdir } from "node:os"
import { join } from "node:path"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as ScriptCommand from "../scripts/ScriptCommand.ts"
import * as Limits from "../src/domain/Limits.ts"
import type { Payload } from "../src/domain/log/Payload.ts"
import { type Measured, measured } from "./LongestTurn.ts"
import * as SessionLog from "./SessionLog.ts"
import * as SessionNode from "./SessionNode.ts"

const {
  entries: entryCount,
  sessions: sessionCount,
  writes: writeCount
} = await ScriptCommand.parse("bench:apply", {
  entries: Flag.Int("entries").pipe(Flag.withDefault(20_000)),
  sessions: Flag.Int("sessions").pipe(Flag.withDefault(Limits.sessionsMax)),
  writes: Flag.Int("writes").pipe(Flag.withDefault(16))
})

const say = (label: string, { longestTurnCpuMillis, longestTurnMillis, millis }: Measured) => {
  const turn = `${longestTurnMillis.toFixed(0)} ms (CPU ${longestTurnCpuMillis.toFixed(0)} ms)`
  console.log(`${label}: ${(millis / 1000).toFixed(2)} s, longest turn ${turn}`)
}

const sessions = Array.from({ length: sessionCount }, (_, at) => SessionLog.sessionOf(at + 1))
const writers = sessions.slice(0, 6)
const root = await mkdtemp(join(tmpdir(), "sealog-apply-"))
const [directory, copy] = [join(root, "node"), join(root, "copy")]
const append = (payloads: ReadonlyArray<Payload>) =>
  Effect.runPromise(SessionLog.append(directory, payloads))
const apply = (index: number) => Effect.runPromise(SessionNode.apply(directory, index))

try {
  await apply(1)
  const writesIndex = await append(SessionLog.writesInTurn(writers, entryCount))
  say(
    `${entryCount} entries of ${writers.length} sessions`,
    await measured(() => apply(writesIndex))
  )

  const others = sessions.slice(writers.length)
  const lastIndex = await append(SessionLog.writesAtOnce(others, writeCount))
  const openSessions = await apply(lastIndex)
  await cp(directory, copy, { recursive: true })
  const expiryIndex = await append([{ _tag: "ExpireSessions", sessions: openSessions }])
  const label = `${openSessions.length} sessions of ${writeCount} writes`
  say(`${label} ended by one entry`, await measured(() => apply(expiryIndex)))
  const byLeader = await measured(() => Effect.runPromise(SessionNode.endIdle(copy)))
  say(`${label} ended by the leader`, byLeader)
} finally {
  await rm(root, { recursive: true, force: true })
}
