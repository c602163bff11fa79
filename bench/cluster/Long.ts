/** Writes the same keys many times, to measure whether a cluster gets slower or larger as it runs. */
import * as Effect from "effect/Effect"
import * as Callers from "./Callers.ts"
import * as Footprint from "./Footprint.ts"
import type { Options, Tell } from "./Scenario.ts"
import * as SealogCluster from "./SealogCluster.ts"

const partCount = 10

const mebibytes = (members: ReadonlyArray<number>): string =>
  members.map((bytes) => (bytes / 2 ** 20).toFixed(0)).join(", ")

const lineOf = (members: ReadonlyArray<Footprint.Footprint>): string => {
  const of = (field: keyof Footprint.Footprint) => mebibytes(members.map((member) => member[field]))
  return `log ${of("logBytes")} MiB, state ${of("stateBytes")} MiB, memory ${of("residentBytes")} MiB`
}

/** Returns the largest ratio, among the members, of disk usage at the end to disk usage halfway. */
const growth = (half: ReadonlyArray<Footprint.Footprint>, end: typeof half): number => {
  const diskBytes = ({ logBytes, stateBytes }: Footprint.Footprint) => logBytes + stateBytes
  return Math.max(...end.map((member, at) => diskBytes(member) / diskBytes(half[at]!)))
}

/** Sends exactly `writes` puts. */
const write = Effect.fnUntraced(function* (call: Callers.Call, callers: number, writes: number) {
  const answers = new Callers.Answers()
  // Each caller sends one put before it first checks `goesOn`.
  let sentCount = Math.min(callers, writes)
  const from = performance.now()
  yield* Callers.run(answers, { callers: sentCount, call, goesOn: () => sentCount++ < writes })
  return { answers, stretch: answers.between(from, performance.now()) }
})

export const run = Effect.fnUntraced(function* (
  { callers, warmSeconds, writes }: Options,
  say: Tell
) {
  const cluster = yield* SealogCluster.start("members over TLS")
  const put = Callers.puttingTo(cluster.store)
  const members = () =>
    SealogCluster.names.map((name) =>
      Footprint.of(cluster.directoryOf(name), cluster.nodes.get(name)!.pid)
    )
  yield* Callers.runFor(warmSeconds, { callers, call: put })
  const atFirst = members()
  yield* say(`${writes} writes, ${callers} callers; for each member:`)
  yield* say(`  at first: ${lineOf(atFirst)}`)
  const parts: Array<Callers.Stretch & { writes: number; members: typeof atFirst }> = []
  let [errors, firstFailure, writeCount] = [0, undefined as string | undefined, 0]
  for (let part = 1; part <= partCount; part++) {
    const count =
      Math.round((part * writes) / partCount) - Math.round(((part - 1) * writes) / partCount)
    const { answers, stretch } = yield* write(put, callers, count)
    errors += answers.errors
    firstFailure ??= answers.firstFailure
    writeCount += answers.count
    parts.push({ ...stretch, writes: writeCount, members: members() })
    yield* say(
      `  ${writeCount}: ${stretch.perSecond.toFixed(0)}/s, ${lineOf(parts.at(-1)!.members)}`
    )
  }
  const lastToFirst = parts.at(-1)!.perSecond / parts[0]!.perSecond
  const diskEndToHalf = growth(parts[partCount / 2 - 1]!.members, parts.at(-1)!.members)
  yield* say(`  rate of the last tenth, relative to the first: ${lastToFirst.toFixed(2)}`)
  yield* say(`  disk use at the end, relative to halfway: ${diskEndToHalf.toFixed(2)}`)
  return { writes: writeCount, lastToFirst, diskEndToHalf, atFirst, parts, errors, firstFailure }
})
