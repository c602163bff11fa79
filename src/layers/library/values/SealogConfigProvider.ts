/**
 * Lets Effect's `Config` read the keys of one or several prefixes. The keys are read together, so a program
 * never combines an old user name with a new password.
 * Proof: `test/layers/library/values/SealogConfigProvider.test.ts`.
 */
import { isUtf8 } from "node:buffer"
import * as ConfigProvider from "effect/ConfigProvider"
import * as Effect from "effect/Effect"
import type * as Layer from "effect/Layer"
import { KvStore } from "../../../services/store/KvStore.ts"
import * as ByteArguments from "../../base/calls/ByteArguments.ts"
import * as WholePrefix from "./WholePrefix.ts"

/** Selects the keys of a provider. */
export interface Options {
  /**
   * With the prefix `app/`, the path `["db", "host"]` reads `app/db/host`, or else `app/db_host`. In a list,
   * a later prefix overrides an earlier one, key by key.
   */
  readonly prefix: string | ReadonlyArray<string>
  /** By default, an empty value counts as missing, as it does in Effect's own providers. */
  readonly preserveEmptyStrings?: boolean | undefined
}

interface Tree {
  readonly children: Map<string, Tree>
  value?: Buffer
}

/** A warning can name a prefix, and a program may have a prefix for each of its users. */
const warningsMax = 64
const warningsOfStores = new WeakMap<KvStore["Service"], Set<string>>()

/** Logs a warning once for each store, because a program may reload its settings every few seconds. */
const warnOnce = (store: KvStore["Service"], message: string): Effect.Effect<void> =>
  Effect.suspend(() => {
    const warnings = warningsOfStores.get(store) ?? new Set<string>()
    if (warnings.has(message) || warnings.size >= warningsMax) return Effect.void
    warningsOfStores.set(store, warnings.add(message))
    return Effect.logWarning(message)
  })

/**
 * Reads each prefix, which may hold up to 4 MiB, and returns a provider of those values. To see later writes,
 * run this Effect again. If the read fails, the `cause` of the `SourceError` is the store's error.
 */
export const make = Effect.fnUntraced(function* (
  options: Options
): Effect.fn.Return<ConfigProvider.ConfigProvider, ConfigProvider.SourceError, KvStore> {
  const store = yield* KvStore
  const prefixes = [options.prefix].flat().map((prefix) => ByteArguments.of(prefix, "prefix"))
  const groups = yield* Effect.mapError(
    WholePrefix.readAll(store, prefixes),
    (cause) => new ConfigProvider.SourceError({ message: cause.message, cause })
  )
  if (groups.length === 0) yield* warnOnce(store, "the list of prefixes is empty; add a prefix")
  for (const { prefix, settings } of groups) {
    const quoted = WholePrefix.quoted(prefix)
    if (settings.length === 0) {
      yield* warnOnce(store, `no key has ${quoted}; check the prefix and the cluster's address`)
    } else if (settings.some(({ name }) => name.toString().startsWith("/"))) {
      yield* warnOnce(store, `a key has a / after ${quoted}; add the / to the prefix`)
    }
  }
  // No path leads to a key that is not text.
  const named = merge(groups).filter(({ name }) => isUtf8(name))
  const previous = yield* ConfigProvider.ConfigProvider
  return ConfigProvider.orElse(byPath(named, options), byVariable(named, options, previous))
})

/**
 * Replaces the program's provider with the result of {@link make}. To keep the environment variables too, use
 * `ConfigProvider.layerAdd(SealogConfigProvider.make(options))`.
 */
export const layer = (options: Options): Layer.Layer<never, ConfigProvider.SourceError, KvStore> =>
  ConfigProvider.layer(make(options))

type Settings = ReadonlyArray<WholePrefix.Setting>

/**
 * An overridden key keeps its name and gets the later value, so that `db_host` also overrides `db/host` in a
 * record. If two later keys compete, the overridden key is left out.
 */
function merge(groups: ReadonlyArray<WholePrefix.Group>): Settings {
  const winners = WholePrefix.winnersOf(groups)
  return groups.flatMap((group) =>
    group.settings.flatMap((setting) => {
      const winner = winners.get(WholePrefix.variableOf(setting.name.toString()))!
      if (winner.group === group) return [setting]
      if (winner.settings.length > 1) return []
      return [{ name: setting.name, value: winner.settings[0]!.value }]
    })
  )
}

const notText = "is not UTF-8; store it in base64"

const refuse = (
  path: ConfigProvider.Path,
  problem: string
): Effect.Effect<never, ConfigProvider.SourceError> =>
  Effect.fail(
    new ConfigProvider.SourceError({ message: `the value at ${JSON.stringify(path)} ${problem}` })
  )

/** Splits the keys at each slash. */
function byPath(
  settings: Settings,
  { preserveEmptyStrings }: Options
): ConfigProvider.ConfigProvider {
  const root: Tree = { children: new Map() }
  for (const { name, value } of settings) {
    if (value.length === 0 && preserveEmptyStrings !== true) continue
    name.toString().split("/").reduce(addChild, root).value = value
  }
  const reportedGaps = new Set<Tree>()
  return ConfigProvider.make(
    Effect.fnUntraced(function* (path) {
      const tree = path
        .flatMap((part) => String(part).split("/"))
        .reduce<Tree | undefined>((parent, part) => parent?.children.get(part), root)
      if (tree === undefined) return undefined
      if (tree.value !== undefined && !isUtf8(tree.value)) return yield* refuse(path, notText)
      const node = nodeOf(tree)
      // A gap is not an error, because the program may want a record, such as `ports/80` and `ports/443`.
      const hasGap = node?._tag === "Record" && [...node.keys].every((name) => /^\d+$/.test(name))
      if (hasGap && !reportedGaps.has(tree)) {
        reportedGaps.add(tree)
        yield* Effect.logWarning(
          `the keys at ${JSON.stringify(path)} form a record; for an array, number them from 0 without a gap`
        )
      }
      return node
    })
  )
}

/** Reads the keys as a program under `sealog run` reads its environment. */
function byVariable(
  settings: Settings,
  options: Options,
  previous: ConfigProvider.ConfigProvider
): ConfigProvider.ConfigProvider {
  const variables = new Map<string, string>()
  const problems = new Map<string, string>()
  for (const { name, value } of settings) {
    const [variable, text] = [WholePrefix.variableOf(name.toString()), value.toString()]
    if (!isUtf8(value)) problems.set(variable, notText)
    else if ((variables.get(variable) ?? text) !== text)
      problems.set(variable, "is set by two keys; rename one of them")
    variables.set(variable, text)
  }
  const environment = ConfigProvider.fromEnvRecord(Object.fromEntries(variables), options)
  return ConfigProvider.make(
    Effect.fnUntraced(function* (path) {
      const problem = problems.get(path.join("_"))
      if (problem !== undefined) return yield* refuse(path, problem)
      const node = yield* environment.load(path)
      if (node === undefined || node.value !== undefined) return node
      // The key `PORT_ADMIN` makes `PORT` a record, which must not hide the value of a fallback.
      const hidden = yield* Effect.orElseSucceed(previous.load(path), () => undefined)
      return hidden?.value === undefined ? node : undefined
    })
  )
}

function addChild({ children }: Tree, name: string): Tree {
  if (!children.has(name)) children.set(name, { children: new Map() })
  return children.get(name)!
}

function nodeOf({ children, value }: Tree): ConfigProvider.Node | undefined {
  const text = value?.toString()
  const names = [...children.keys()]
  if (names.length === 0) return text === undefined ? undefined : ConfigProvider.makeValue(text)
  return names.every((_, index) => children.has(String(index)))
    ? ConfigProvider.makeArray(names.length, text)
    : ConfigProvider.makeRecord(new Set(names), text)
}
