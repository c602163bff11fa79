/**
 * Lets Effect's `Config` read the keys of a prefix. The keys are read once, at one revision, so a program
 * never combines an old user name with a new password.
 * Proof: `test/layers/operations/SealogConfigProvider.test.ts`.
 */
import { isUtf8 } from "node:buffer"
import * as ConfigProvider from "effect/ConfigProvider"
import * as Effect from "effect/Effect"
import type * as Layer from "effect/Layer"
import { KvStore } from "../../services/requests/KvStore.ts"
import * as ByteArguments from "../decorators/ByteArguments.ts"
import * as WholePrefix from "./WholePrefix.ts"

/** Selects the keys of a provider. */
export interface Options {
  /** With the prefix `app/`, the path `["db", "password"]` reads the key `app/db/password`. */
  readonly prefix: string
  /** By default, an empty value counts as missing, as it does in Effect's own providers. */
  readonly preserveEmptyStrings?: boolean | undefined
}

interface Tree {
  readonly children: Map<string, Tree>
  value?: Buffer
}

/**
 * Reads the prefix, which may hold up to 4 MiB, and returns a provider of those values. To see later writes,
 * run this Effect again. If the read fails, the `cause` of the `SourceError` is the store's error.
 */
export const make = Effect.fnUntraced(function* (
  options: Options
): Effect.fn.Return<ConfigProvider.ConfigProvider, ConfigProvider.SourceError, KvStore> {
  const settings = yield* Effect.mapError(
    WholePrefix.read(yield* KvStore, ByteArguments.of(options.prefix, "prefix")),
    (cause) => new ConfigProvider.SourceError({ message: cause.message, cause })
  )
  const root: Tree = { children: new Map() }
  for (const { name, value } of settings) {
    // No path leads to a key that is not text.
    if (!isUtf8(name) || (value.length === 0 && options.preserveEmptyStrings !== true)) continue
    name.toString().split("/").reduce(addChild, root).value = value
  }
  return ConfigProvider.make((path) => {
    const tree = path
      .flatMap((part) => String(part).split("/"))
      .reduce<Tree | undefined>((parent, part) => parent?.children.get(part), root)
    if (tree?.value === undefined || isUtf8(tree.value)) return Effect.succeed(tree && nodeOf(tree))
    const message = `the value at ${JSON.stringify(path)} is not UTF-8; store it in base64`
    return Effect.fail(new ConfigProvider.SourceError({ message }))
  })
})

/**
 * Replaces the program's provider with the result of {@link make}. To keep the environment variables too, use
 * `ConfigProvider.layerAdd(SealogConfigProvider.make(options))`.
 */
export const layer = (options: Options): Layer.Layer<never, ConfigProvider.SourceError, KvStore> =>
  ConfigProvider.layer(make(options))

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
