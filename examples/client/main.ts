/**
 * Client programs for a cluster that runs elsewhere:
 * `npm run example -- client`.
 *
 * Like the command line, they connect to the cluster in `SEALOG_ACCESS` or `SEALOG_ENDPOINT`. If neither is
 * set, the example starts a node in another process.
 */
import { spawn } from "node:child_process"
import { once } from "node:events"
import { mkdtempSync, readFileSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import * as Redacted from "effect/Redacted"
import { connect, SealogClient } from "../../src/client.ts"
import { sell } from "./Seats.ts"

const { SEALOG_ACCESS: access, SEALOG_ENDPOINT: endpoint } = process.env

/** With Effect: the client layer provides a node's services over the network. */
async function sellAll(options: SealogClient.Options) {
  const agencies = ["north", "south", "east", "west"]
  const selling = Effect.forEach(
    agencies,
    // Each agency has its own client, as if it were a separate program.
    (agency) => Effect.provide(sell(agency, 30), SealogClient.layer(options)),
    { concurrency: "unbounded" }
  )
  const soldCounts = await Effect.runPromise(selling)
  console.log(`${soldCounts.reduce((sum, count) => sum + count, 0)} seats sold by 4 agencies`)
}

/** Without Effect: the same client with promises. */
async function list(options: SealogClient.Options) {
  const client = await connect(options)
  try {
    const { entries } = await client.range({ prefix: "seat/" })
    console.log(`${entries.length} seats are taken, the first by ${Buffer.from(entries[0]!.value)}`)
  } finally {
    await client.close()
  }
}

async function run(options: SealogClient.Options) {
  await sellAll(options)
  await list(options)
}

if (access !== undefined || endpoint !== undefined) {
  await run({
    endpoints: endpoint?.split(","),
    access: access === undefined ? undefined : Redacted.make(readFileSync(access, "utf8"))
  })
} else {
  const directory = mkdtempSync(join(tmpdir(), "seats-"))
  const program = join(import.meta.dirname, "node.ts")
  const node = spawn(process.execPath, [program, directory], {
    stdio: ["ignore", "pipe", "inherit"]
  })
  await once(node.stdout, "data")
  try {
    await run({ endpoints: [join(directory, "SOCKET")] })
  } finally {
    node.kill()
    await once(node, "exit")
    rmSync(directory, { recursive: true })
  }
}
