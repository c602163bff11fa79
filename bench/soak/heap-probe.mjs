/** Preloaded into each process of the soak. On SIGUSR2, it writes the live heap's size to a file. */
import { writeFileSync } from "node:fs"
import { setFlagsFromString, writeHeapSnapshot } from "node:v8"
import { runInNewContext } from "node:vm"

setFlagsFromString("--expose-gc")
const collect = runInNewContext("gc")

process.on("SIGUSR2", () => {
  // The second collection waits until the buffers of the first have been freed.
  collect()
  collect()
  writeFileSync(
    `${process.env.SOAK_DIRECTORY}/${process.pid}`,
    JSON.stringify(process.memoryUsage())
  )
})

// To see what grows, send SIGURG twice and compare the snapshots. A snapshot inflates the resident memory.
process.on("SIGURG", () => writeHeapSnapshot())
