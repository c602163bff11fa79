/** The calls of the soak. They use a fixed set of keys, so that the data stop growing. */
import { randomBytes, randomInt } from "node:crypto"
import { readFileSync, rmSync } from "node:fs"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Redacted from "effect/Redacted"
import * as Schema from "effect/Schema"
import type * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import * as Sealog from "../../src/client.ts"
import * as AccessFile from "../../src/domain/membership/access/AccessFile.ts"
import * as Fleet from "../Fleet.ts"

type Call = Effect.Effect<unknown, Error, Scope.Scope>

/** Each kind of call, with the pause between two calls. The first call comes after `firstMillis`. */
export type Mix = Record<string, readonly [pauseMillis: number, call: Call, firstMillis?: number]>

export interface Gateway {
  readonly url: string
  readonly token: string
}

const keyCount = 10_000
const key = (prefix = "key"): string => `${prefix}/${randomInt(keyCount)}`
const value = (): string => randomBytes(512).toString("hex")

const promised = <A>(call: (signal: AbortSignal) => Promise<A>): Effect.Effect<A, Error> =>
  Effect.tryPromise({ try: call, catch: (error) => error as Error })

const times = (count: number, call: () => Promise<unknown>): Call =>
  promised(() => Promise.all(Array.from({ length: count }, call)))

const connect = (access: string): Effect.Effect<Sealog.ConnectedClient, Error, Scope.Scope> =>
  Effect.acquireRelease(
    promised(() => Sealog.connect({ access })),
    (client) => Effect.promise(client.close)
  )

const watch = (client: Sealog.Client, prefix: string, count: number): Call =>
  Effect.suspend(() =>
    Stream.fromAsyncIterable(client.watch({ prefix }), (error) => error as Error).pipe(
      Stream.take(count),
      Stream.runDrain
    )
  )

/** Writes every key once, and returns the calls of the library's clients. */
export const ofClients: (accessPath: string) => Effect.Effect<Mix, Error, Scope.Scope> =
  Effect.fnUntraced(function* (accessPath) {
    const file = readFileSync(accessPath)
    const client = yield* connect(String(file))
    const context = yield* Layer.build(
      Sealog.SealogClient.layer({ access: Redacted.make(String(file)) })
    )
    const view = Sealog.KvValues.make({ prefix: "count/", value: Schema.Int })
    const counts = yield* Effect.provideContext(view, context)
    yield* counts.put("a", 0)
    for (let at = 0; at < keyCount; ) yield* times(100, () => client.put(`key/${at++}`, value()))
    const txn = (): Promise<unknown> =>
      client.txn({
        compares: [Sealog.KvCompare.exists(key())],
        onSuccess: [Sealog.KvOperation.put(key(), value()), Sealog.KvOperation.get("count/a")]
      })
    const lease = async (): Promise<void> => {
      const { leaseId } = await client.leases.grant("20 seconds")
      await client.put(key("leased"), value(), { lease: leaseId })
      await (randomInt(2) === 0 ? client.leases.revoke : client.leases.keepAlive)(leaseId)
    }
    const visit = Effect.gen(function* () {
      const visitor = yield* connect(String(file))
      const { leaseId } = yield* promised(() => visitor.leases.keep("20 seconds"))
      yield* promised(() => visitor.put(key("leased"), value(), { lease: leaseId }))
      yield* watch(visitor, "key/", 1)
    })
    return {
      put: [200, times(10, () => client.put(key(), value()))],
      get: [200, times(10, () => client.get(key(), { stale: randomInt(4) === 0 }))],
      range: [1_000, promised(() => client.range({ from: key(), limit: 100 }))],
      txn: [1_000, times(4, txn)],
      modify: [1_000, counts.modify("a", (count) => count + 1)],
      delete: [1_000, times(2, () => client.delete(key()))],
      ttl: [1_000, times(4, () => client.put(key("ttl"), value(), { ttl: "30 seconds" }))],
      lease: [2_000, promised(lease)],
      lock: [3_000, times(2, () => client.withLock("lock", () => client.get(key())))],
      "endless watch": [1_000, watch(client, "", Number.POSITIVE_INFINITY)],
      "short watch": [1_000, watch(client, "key/", 3)],
      status: [2_000, promised(() => client.status())],
      "client that closes": [3_000, visit],
      "client that vanishes": [3_000, Fleet.writeAndVanish(AccessFile.parse(file)!)]
    } satisfies Mix
  })

export function ofGateway({ token, url }: Gateway): Mix {
  const headers = { authorization: `Bearer ${token}`, "content-type": "application/json" }
  const request = async (path: string, init?: RequestInit): Promise<Response> => {
    const response = await fetch(`${url}/v1/${path}`, { headers, ...init })
    if (!response.ok) throw new Error(await response.text())
    return response
  }
  const keys = async (): Promise<void> => {
    const path = `keys/http-${randomInt(100)}`
    await (await request(path, { method: "PUT", body: JSON.stringify({ value: value() }) })).text()
    await (await request(path)).text()
    await (await request("keys?prefix=key&limit=20")).text()
  }
  const firstChange = async (): Promise<void> => {
    for await (const chunk of (await request("watch?prefix=key")).body!) {
      if (Buffer.from(chunk).includes("key/")) return
    }
  }
  return { "HTTP keys": [1_000, promised(keys)], "HTTP watch": [3_000, promised(firstChange)] }
}

export function ofCommands(accessPath: string, directory: string, minuteMillis: number): Mix {
  const start = (...words: ReadonlyArray<string>): ReturnType<typeof NodeProcess.start> =>
    NodeProcess.start([...words, "--access", accessPath])
  const command = (...words: ReadonlyArray<string>): Call =>
    Effect.gen(function* () {
      const child = yield* start(...words)
      const { code, stderr, stdout } = yield* child.end
      if (code !== 0) return yield* child.failure((stderr || stdout).trim())
    })
  const save = (group: string, verb: string): Call => {
    const path = join(directory, verb)
    const remove = Effect.sync(() => rmSync(path, { force: true }))
    return Effect.andThen(remove, command(group, verb, "--out", path))
  }
  const watchUntilKilled = Effect.flatMap(start("kv", "watch", "count/a"), ({ lines }) => lines(2))
  return {
    "killed watcher": [minuteMillis, watchUntilKilled],
    export: [5 * minuteMillis, save("kv", "export"), minuteMillis],
    backup: [5 * minuteMillis, save("snapshot", "save"), 2 * minuteMillis],
    check: [15 * minuteMillis, command("check"), 8 * minuteMillis],
    // These two replace the files. They are rare, so that they do not hide a file that keeps growing.
    compact: [45 * minuteMillis, command("compact"), 3 * minuteMillis],
    purge: [45 * minuteMillis, command("purge", "--grace", "15"), 5 * minuteMillis]
  }
}
