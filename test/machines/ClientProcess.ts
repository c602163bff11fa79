/**
 * A client as a program has it: one connection, and write after write, until one is refused. Started by
 * `Clients.ts` with an access file and the beginning of its keys.
 */
import { readFileSync } from "node:fs"
import * as NodeRuntime from "@effect/platform-node/NodeRuntime"
import * as Effect from "effect/Effect"
import * as AccessFile from "../../src/domain/access/AccessFile.ts"
import * as RpcClientSocket from "../../src/layers/client/RpcClientSocket.ts"

const [path, prefix] = process.argv.slice(2) as [string, string]

/** Of writes, between two signs of life. */
const stride = 10

const program = Effect.gen(function* () {
  const file = AccessFile.parse(readFileSync(path))
  if (file === undefined) return yield* Effect.die(`${path} is no access file`)
  const client = yield* RpcClientSocket.connect(file.endpoints, { credentials: file })
  let written = 0
  const write = Effect.suspend(() => client.put(`${prefix}${written}`, `said-by-${prefix}`))
  const ended = yield* Effect.flip(
    Effect.forever(
      Effect.tap(write, () =>
        Effect.sync(() => {
          written += 1
          if (written % stride === 0) console.error(`wrote ${written}`)
        })
      )
    )
  )
  console.log(JSON.stringify({ written, error: ended._tag }))
})

NodeRuntime.runMain(Effect.scoped(program))
