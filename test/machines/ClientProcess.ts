/**
 * A client process that writes over one connection until a write fails. `Clients.ts` starts it with an access
 * file and a key prefix.
 */
import { readFileSync } from "node:fs"
import * as NodeRuntime from "@effect/platform-node/NodeRuntime"
import * as Effect from "effect/Effect"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import * as AccessFile from "../../src/domain/membership/access/AccessFile.ts"

const [path, prefix] = process.argv.slice(2) as [string, string]

/** The number of writes between two progress lines. */
const stride = 10

const program = Effect.gen(function* () {
  const file = AccessFile.parse(readFileSync(path))
  if (file === undefined) return yield* Effect.die(`${path} is not an access file`)
  const client = yield* PlainClient.connect(file.endpoints, { credentials: file })
  let writeCount = 0
  const write = Effect.suspend(() => client.put(`${prefix}${writeCount}`, `said-by-${prefix}`))
  const failure = yield* Effect.flip(
    Effect.forever(
      Effect.tap(write, () =>
        Effect.sync(() => {
          writeCount += 1
          if (writeCount % stride === 0) console.error(`wrote ${writeCount}`)
        })
      )
    )
  )
  console.log(JSON.stringify({ written: writeCount, error: failure._tag }))
})

NodeRuntime.runMain(Effect.scoped(program))
