/**
 * `npm run bench:snapshot -- --mebibytes 1024`: measures how fast a snapshot travels between two processes
 * over a local socket, and how much memory both need. Exits with code 1 if a value is missing.
 */
import * as Flag from "effect/cli/Flag"
import * as ScriptCommand from "../scripts/ScriptCommand.ts"
import type { Report } from "../test/support/ProcessSnapshotRun.ts"
import { run } from "../test/support/SnapshotRun.ts"

const values = await ScriptCommand.parse("bench:snapshot", {
  mebibytes: Flag.Finite("mebibytes").pipe(Flag.withDefault(256))
})

const mebibytes = (bytes: number) => (bytes / 1024 ** 2).toFixed(0)

const describe = ({ anonymousPeak, bytes, heapPeak, millis, residentPeak, role }: Report) => {
  const rate = (bytes / 1e6 / (millis / 1000)).toFixed(0)
  const memory = [
    `heap and buffers ${mebibytes(heapPeak)}`,
    `anonymous ${mebibytes(anonymousPeak)}`,
    `resident with the mapped file ${mebibytes(residentPeak)}`
  ]
  return `${role}: ${mebibytes(bytes)} MiB, ${rate} MB/s; peak MiB: ${memory.join(", ")}`
}

const { receiver, rows, sender } = await run({ mebibytes: values.mebibytes })
console.log(describe(sender))
console.log(describe(receiver))
console.log(`values sent ${rows.sent}, received ${rows.received}`)
process.exitCode = rows.sent === rows.received ? 0 : 1
