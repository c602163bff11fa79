/** Open watches and lock waits never keep a renewal or a release out of the gateway. */
import { type ClientRequest, request } from "node:http"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Stream from "effect/Stream"
import type { Revision } from "../../../src/domain/Ids.ts"
import * as LoopbackServer from "../../../src/layers/http/LoopbackServer.ts"
import * as Tokens from "../../../src/layers/http/Tokens.ts"
import { KvStore } from "../../../src/services/store/KvStore.ts"
import { Leases } from "../../../src/services/store/Leases.ts"
import { Watch } from "../../../src/services/store/Watch.ts"
import { servedGateway } from "../../support/ServedGateway.ts"

const revision = 1 as Revision
const held = "a".repeat(32)
/** A renewal of this lease is never answered. A wait for a lock begins with a renewal. */
const stuck = "b".repeat(32)
const tokenOf = (at: number): string => `a-token-of-program-number-${at}`

const served = Effect.gen(function* () {
  let onStuck = (): void => {}
  const { ask, url } = yield* servedGateway({
    tokens: Array.from({ length: 7 }, (_, at) => Tokens.make(`t${at}`, tokenOf(at)))
  }).pipe(
    Effect.provide([
      Layer.mock(KvStore, { delete: () => Effect.succeed({ revision, deleted: true }) }),
      Layer.mock(Leases, {
        keepAlive: (leaseId) => {
          if (leaseId !== stuck) return Effect.succeed({ ttlMillis: 1_000 })
          onStuck()
          return Effect.never
        },
        revoke: () => Effect.succeed({ wasThere: true })
      }),
      Layer.mock(Watch, {
        changes: () => Stream.concat(Stream.make({ revision, changes: [] }), Stream.never)
      })
    ])
  )
  const calls: Array<ClientRequest> = []
  yield* Effect.addFinalizer(() => Effect.sync(() => calls.map((call) => call.destroy())))
  const headersOf = (at: number) => ({ authorization: `Bearer ${tokenOf(at)}` })
  /** Resolves to whether the gateway keeps the request open. */
  const open = (at: number, method: string, path: string, body?: object) =>
    new Promise<boolean>((resolve) => {
      onStuck = () => resolve(true)
      const headers = { ...headersOf(at), ...(body && { "content-type": "application/json" }) }
      const call = request(`${url}${path}`, { method, headers, agent: false }, (response) =>
        resolve(response.resume().on("error", () => {}).statusCode === 200)
      )
      calls.push(call.on("error", () => resolve(false)).end(JSON.stringify(body)))
    })
  return {
    ticketOf: (at: number) =>
      Effect.promise(
        async () => (await ask("POST /v1/tickets", { key: "a" }, headersOf(at))).body.ticket
      ),
    /** Sends the request until the gateway refuses it. Returns how many stay open. */
    fill: (...call: Parameters<typeof open>) =>
      Effect.promise(async () => {
        let count = 0
        while (count < LoopbackServer.connectionsMax && (await open(...call))) count++
        return count
      }),
    statusesOf: (at: number, lines: ReadonlyArray<string>) =>
      Effect.forEach(lines, (line) =>
        Effect.promise(async () => (await ask(line, undefined, headersOf(at))).status)
      )
  }
})

const urgent = [
  `POST /v1/leases/${held}/keep`,
  `DELETE /v1/locks/job?lease=${held}`,
  `DELETE /v1/leases/${held}`
]

it.live("a token renews and releases, while watches and lock waits fill every other share", () =>
  Effect.gen(function* () {
    const { fill, statusesOf, ticketOf } = yield* served
    const ticket = yield* ticketOf(4)
    expect(yield* fill(0, "POST", "/v1/locks/job", { lease: stuck })).toBe(256)
    expect(yield* statusesOf(0, urgent)).toEqual([200, 200, 200])

    const counts = yield* Effect.forEach([1, 2, 3, 4], (at) => fill(at, "GET", "/v1/watch"))
    expect(counts).toEqual([256, 256, 256, 0])
    expect(yield* statusesOf(4, [`GET /v1/watch?ticket=${ticket}`])).toEqual([503])
    for (const at of [0, 1, 4]) {
      expect(yield* statusesOf(at, [...urgent, "GET /v1/keys/a"])).toEqual([200, 200, 200, 503])
    }

    expect(yield* fill(5, "POST", `/v1/leases/${stuck}/keep`), "renewals have a limit").toBe(256)
    expect(yield* statusesOf(6, urgent)).toEqual([200, 200, 200])
  })
)
