/** Effect's `Config` on the keys of a prefix. */
import { expect, it } from "@effect/vitest"
import * as Config from "effect/Config"
import * as ConfigProvider from "effect/ConfigProvider"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Redacted from "effect/Redacted"
import * as Schema from "effect/Schema"
import type { LeaseId } from "../../../../src/domain/Ids.ts"
import * as Limits from "../../../../src/domain/Limits.ts"
import * as SealogClient from "../../../../src/layers/client/SealogClient.ts"
import * as Variables from "../../../../src/layers/command/run/Variables.ts"
import * as LocksLive from "../../../../src/layers/library/locks/LocksLive.ts"
import * as Kv from "../../../../src/layers/library/values/Kv.ts"
import * as SealogConfigProvider from "../../../../src/layers/library/values/SealogConfigProvider.ts"
import * as WholePrefix from "../../../../src/layers/library/values/WholePrefix.ts"
import { Elections } from "../../../../src/services/library/Elections.ts"
import { KvStore } from "../../../../src/services/store/KvStore.ts"
import { Leases } from "../../../../src/services/store/Leases.ts"
import { LogLines } from "../../../support/LogLines.ts"
import { servedNode } from "../../../support/ServedNode.ts"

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

it.live(
  "the config provider reads secrets, nested settings, records and arrays from the keys under its prefix",
  () =>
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

it.live(
  "the keys of locks and elections are not settings, unlike keys that only resemble them",
  () =>
    Effect.gen(function* () {
      const digest = "0123456789abcdef".repeat(2)
      const leaseId = "31".repeat(16) as LeaseId
      yield* Leases.use(({ grant }) => grant({ leaseId, ttlMillis: 60_000 }))
      yield* Kv.put(`${prefix}db/host`, "leased", { lease: leaseId })
      yield* Kv.put(`${prefix}db/${digest}`, "permanent")
      const read = Effect.all([
        WholePrefix.read(yield* KvStore, Buffer.from(prefix)),
        Effect.flatMap(SealogConfigProvider.make({ prefix }), (provider) =>
          Config.schema(Schema.Record(Schema.String, Schema.String), "db").parse(provider)
        )
      ])
      const [settings, db] = yield* Elections.use(({ campaign }) =>
        campaign(`${prefix}db`, "1", () => LocksLive.withLock(read, `${prefix}db:migrate`))
      )
      expect(settings.map(({ name }) => String(name))).toEqual([`db/${digest}`, "db/host"])
      expect(db).toEqual({ [digest]: "permanent", host: "leased" })
    }).pipe(
      Effect.provide(
        Layer.provideMerge(Layer.merge(LocksLive.layer(), LocksLive.elections()), client)
      )
    )
)

it.live(
  "a config default applies if the stored value is missing or empty, but a value that is not UTF-8 is an error",
  () =>
    withKeys(
      { empty: "", binary: Uint8Array.of(0xff) },
      Effect.gen(function* () {
        const read = (name: string, preserveEmptyStrings = false) =>
          Effect.provide(
            Config.withDefault(Config.String(name), "default"),
            SealogConfigProvider.layer({ prefix, preserveEmptyStrings })
          )
        expect(
          yield* Effect.all([read("constructor"), read("empty"), read("empty", true)])
        ).toEqual(["default", "default", ""])
        expect((yield* Effect.flip(read("binary"))).message).toContain("not UTF-8")
      })
    )
)

it.live(
  "the config provider loads all keys at a single revision, even if a key changes between two of its range reads",
  () =>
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

it.live(
  "a later prefix overrides an earlier one key by key, in either spelling, and an empty prefix only warns",
  () =>
    withKeys(
      {
        "shared/db/host": "shared",
        "shared/db/port": "1",
        "shared/db/user": "shared",
        "shared/LEVEL": "shared",
        "shared/a_b": "shared",
        "own/db_host": "own",
        "own/db/port": "2",
        "own/LEVEL": "",
        "own/a-b": "3",
        "own/a.b": "4"
      },
      Effect.gen(function* () {
        const lines = new LogLines()
        const provider = yield* Effect.provide(
          SealogConfigProvider.make({ prefix: ["app/shared/", "app/none/", "app/own/"] }),
          Logger.layer([lines.logger])
        )
        const db = Config.schema(Schema.Record(Schema.String, Schema.String), "db")
        expect(yield* db.parse(provider)).toEqual({ host: "own", port: "2", user: "shared" })
        expect(yield* Config.String("db_port").parse(provider)).toBe("2")
        expect(yield* Config.withDefault(Config.String("LEVEL"), "default").parse(provider)).toBe(
          "default"
        )
        expect((yield* Effect.flip(Config.String("a_b").parse(provider))).message).toContain(
          "two keys"
        )
        expect(lines.all.map(({ message }) => message)).toEqual([
          expect.stringContaining('no key has the prefix "app/none/"')
        ])
      })
    )
)

it.live.each([
  { prefixes: ["app/a/"], changes: 0, ranges: 1, result: "0" },
  { prefixes: ["app/a/", "app/b/"], changes: 0, ranges: 4, result: "0,0" },
  { prefixes: ["app/a/", "app/b/"], changes: 1, ranges: 6, result: "1,1" },
  { prefixes: ["app/a/", "app/b/"], changes: 3, ranges: 10, result: "3,3" },
  { prefixes: ["app/a/", "app/b/"], changes: 4, ranges: 10, result: "unsettled" }
])(
  "$prefixes are read until two passes agree, five times at most, if both change in $changes passes",
  ({ changes, prefixes, ranges, result }) =>
    withKeys(
      { "a/x": "0", "b/x": "0" },
      Effect.gen(function* () {
        const store = yield* KvStore
        let count = 0
        // The settings change between the two ranges of a pass. Another key changes after every range.
        const change = Effect.suspend(() => {
          const pass = ++count / 2 + 0.5
          const keys = count % 2 === 1 && pass <= changes ? ["app/a/x", "app/b/x"] : ["other"]
          return Effect.orDie(Effect.forEach(keys, (key) => Kv.put(key, `${pass}`)))
        }).pipe(Effect.provideService(KvStore, store))
        const values = yield* WholePrefix.readAll(
          { range: (options) => Effect.tap(store.range(options), change) },
          prefixes.map((text) => Buffer.from(text))
        ).pipe(
          Effect.map((groups) => groups.map(({ settings }) => settings[0]!.value).join()),
          Effect.catchTag("PrefixNotRead", ({ reason }) => Effect.succeed(reason))
        )
        expect([values, count]).toEqual([result, ranges])
      })
    )
)

it.live("the config provider fails if the keys under its prefix hold more than 4 MiB", () => {
  const value = new Uint8Array(Limits.mebibyte)
  return withKeys(
    { a: value, b: value, c: value, d: value },
    Effect.map(Effect.flip(SealogConfigProvider.make({ prefix })), ({ message }) => {
      expect(message).toContain("more than 4 MiB")
    })
  )
})

it.live(
  "the config provider yields the same settings as the environment variables of `sealog run`, even if Consul's empty folder keys are present",
  () =>
    withKeys(
      {
        "": "",
        "DB/": "",
        DB_HOST: "h",
        "DB/PORT": "5",
        "log.max-size": "9",
        IDS_0: "a",
        IDS_1: "b",
        PYTHONUNBUFFERED: "1"
      },
      Effect.gen(function* () {
        const config = Config.all([
          Config.nested(Config.String("HOST"), "DB"),
          Config.Int("DB_PORT"),
          Config.Int("log_max_size"),
          Config.schema(Schema.Struct({ HOST: Schema.String, PORT: Schema.Int }), "DB"),
          Config.schema(Schema.Struct({ IDS: Schema.Array(Schema.String) }))
        ])
        const groups = yield* WholePrefix.readAll(yield* KvStore, [Buffer.from(prefix)])
        const env = yield* Effect.fromResult(
          Variables.of(groups, { env: {}, override: false, allow: [] })
        )
        expect(yield* config.parse(yield* SealogConfigProvider.make({ prefix }))).toEqual(
          yield* config.parse(ConfigProvider.fromEnvRecord(env))
        )
      })
    )
)

it.live(
  "the config provider prefers the key that matches a path exactly, and fails on an ambiguous match, such as `c-d` and `c.d` for `c_d`",
  () =>
    withKeys(
      { "a/b": "1", a_b: "2", "c-d": "3", "c.d": "4", e_f: Uint8Array.of(0xff) },
      Effect.gen(function* () {
        const read = (...path: Array<string>) => Config.schema(Schema.String, path)
        expect([yield* read("a", "b"), yield* read("a_b"), yield* read("c-d")]).toEqual([
          "1",
          "2",
          "3"
        ])
        expect((yield* Effect.flip(read("c_d"))).message).toContain("two keys")
        expect((yield* Effect.flip(read("e", "f"))).message).toContain("not UTF-8")
      }).pipe(Effect.provide(SealogConfigProvider.layer({ prefix })))
    )
)

it.live(
  "the config provider warns once if its prefix matches no key or lacks the trailing slash, or if an array's indexes do not start at 0",
  () =>
    withKeys(
      { "hosts/1": "a", "hosts/2": "b", "good_hosts/0": "a" },
      Effect.gen(function* () {
        const lines = new LogLines()
        const hosts = Config.option(Config.schema(Schema.Array(Schema.String), "hosts"))
        for (const prefix of ["ap/", "ap/", "app", "app", "app/", "app/good_"]) {
          yield* Effect.all([hosts, hosts]).pipe(
            Effect.provide(SealogConfigProvider.layer({ prefix })),
            Effect.provide(Logger.layer([lines.logger]))
          )
        }
        expect(lines.all.map(({ message }) => message)).toEqual(
          [/no key has/, /add the \//, /"hosts".*from 0/].map((text) => expect.stringMatching(text))
        )
      })
    )
)

it.live(
  "a stored key PORT_ADMIN does not stop the setting PORT from being read from a fallback config provider",
  () =>
    withKeys(
      { PORT_ADMIN: "1" },
      Effect.gen(function* () {
        const environment = ConfigProvider.layer(ConfigProvider.fromEnvRecord({ PORT: "2" }))
        const both = ConfigProvider.layerAdd(SealogConfigProvider.make({ prefix }), {
          asPrimary: true
        })
        const ports = Effect.all([Config.nested(Config.Int("ADMIN"), "PORT"), Config.Int("PORT")])
        expect(yield* Effect.provide(ports, Layer.provide(both, environment))).toEqual([1, 2])
      })
    )
)
