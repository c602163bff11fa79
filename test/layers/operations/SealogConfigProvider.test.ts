/** Effect's `Config` on the keys of a prefix. */
import { expect, it } from "@effect/vitest"
import * as Config from "effect/Config"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Redacted from "effect/Redacted"
import * as Schema from "effect/Schema"
import * as Limits from "../../../src/domain/Limits.ts"
import * as SealogClient from "../../../src/layers/client/SealogClient.ts"
import * as SealogConfigProvider from "../../../src/layers/operations/SealogConfigProvider.ts"
import * as Kv from "../../../src/layers/program/Kv.ts"
import { KvStore } from "../../../src/services/requests/KvStore.ts"
import { servedNode } from "../../support/ServedNode.ts"

const prefix = "app/"
const client = Layer.unwrap(
  Effect.map(servedNode, ({ address }) => SealogClient.layer({ endpoints: [address] }))
)
const withKeys = <E>(
  keys: Record<string, string | Uint8Array>,
  body: Effect.Effect<void, E, KvStore>
) =>
  Effect.forEach(Object.entries(keys), ([key, value]) => Kv.put(prefix + key, value)).pipe(
    Effect.andThen(body),
    Effect.provide(client)
  )

it.live("reads secrets, nested names, records and arrays", () =>
  withKeys(
    { TOKEN: "secret", "db/port": "5", "db/pool_size": "2", "hosts/0": "a", "hosts/1": "b" },
    Effect.gen(function* () {
      expect(Redacted.value(yield* Config.Redacted("TOKEN"))).toBe("secret")
      expect(yield* Config.nested(Config.Int("port"), "db")).toBe(5)
      expect(yield* Config.Int("db/port")).toBe(5)
      expect(yield* Config.schema(Schema.Record(Schema.String, Schema.Int), "db")).toEqual({
        port: 5,
        pool_size: 2
      })
      expect(yield* Config.schema(Schema.Array(Schema.String), "hosts")).toEqual(["a", "b"])
    }).pipe(Effect.provide(SealogConfigProvider.layer({ prefix })))
  )
)

it.live("uses a default for a missing or empty value, but not for one that is not text", () =>
  withKeys(
    { empty: "", binary: Uint8Array.of(0xff) },
    Effect.gen(function* () {
      const read = (name: string, preserveEmptyStrings = false) =>
        Effect.provide(
          Config.withDefault(Config.String(name), "default"),
          SealogConfigProvider.layer({ prefix, preserveEmptyStrings })
        )
      expect(yield* Effect.all([read("constructor"), read("empty"), read("empty", true)])).toEqual([
        "default",
        "default",
        ""
      ])
      expect((yield* Effect.flip(read("binary"))).message).toContain("not UTF-8")
    })
  )
)

it.live("shows one revision, although a key changes between two pages", () =>
  withKeys(
    { a: "old", b: "old" },
    Effect.gen(function* () {
      const store = yield* KvStore
      const change = Effect.orDie(store.put(Buffer.from("app/b"), Buffer.from("new")))
      const provider = yield* Effect.provideService(
        SealogConfigProvider.make({ prefix }),
        KvStore,
        {
          ...store,
          range: (options) => Effect.tap(store.range({ ...options, limit: 1 }), change)
        }
      )
      expect(yield* Config.String("b").parse(provider)).toBe("old")
    })
  )
)

it.live("refuses a prefix that is too large", () => {
  const value = new Uint8Array(Limits.mebibyte)
  return withKeys(
    { a: value, b: value, c: value, d: value },
    Effect.map(Effect.flip(SealogConfigProvider.make({ prefix })), ({ message }) => {
      expect(message).toContain("more than 4 MiB")
    })
  )
})
