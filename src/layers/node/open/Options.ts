/**
 * Checks the options of `open` before anything is opened. Memory and plaintext must be asked for by name, so
 * an unset variable never selects either. Proof: `test/layers/node/open/Open.test.ts`.
 */
import * as Effect from "effect/Effect"
import { isAbsent, isGiven, misspeltOf } from "../../base/calls/OptionArguments.ts"
import type { ConnectOptions } from "../../client/PromiseClient.ts"
import { OptionInvalid } from "../OptionInvalid.ts"

/** The options of `open`. Pass `memory`, or else `directory` with `kekFile`, `kekCommand` or `plaintext`. */
export interface OpenOptions extends Pick<ConnectOptions, "lockTtl"> {
  /** The data directory. It is created if missing, and locked until `close`. */
  readonly directory?: string | undefined
  /** If true, the store needs no file and no KEK, and `close` discards its data. Use it for tests. */
  readonly memory?: boolean | undefined
  /** The file that `sealog kek generate` wrote. Keep it outside your project and the data directory. */
  readonly kekFile?: string | undefined
  /** A shell command that prints the key-encryption key (KEK). */
  readonly kekCommand?: string | undefined
  /** If true, `open` does not encrypt the directory. With a KEK, `encryptEverything` can do that later. */
  readonly plaintext?: boolean | undefined
  /** The name of the node. A directory keeps the name that it was created with. Default: `"n1"`. */
  readonly nodeName?: string | undefined
  /** How long a request is retried, for example while the store is being encrypted. Default: 30 s. */
  readonly deadline?: ConnectOptions["deadline"]
}

const switches = ["memory", "plaintext"] as const
const texts = ["directory", "kekFile", "kekCommand"] as const
const names: ReadonlyArray<string> = [...switches, ...texts, "nodeName", "deadline", "lockTtl"]

/** A template string turns an unset variable into the word "undefined". */
const isUsable = (text: unknown): boolean =>
  typeof text === "string" && text.trim() !== "" && !/^undefined(\/|$)/.test(text)

const invalid = (option: string, expected: string) => new OptionInvalid({ option, expected })

/** Most unknown options cause only a warning, as in `connect`. */
export const check = Effect.fnUntraced(function* (
  options: OpenOptions
): Effect.fn.Return<void, OptionInvalid> {
  // Each process would found a store of its own.
  for (const name of ["bootstrap", "join"]) {
    if (!isGiven(Reflect.get(options, name)) && !misspeltOf(options, "bootstrap")) continue
    const advice = "For a cluster, run `sealog serve`, and use connect"
    return yield* invalid(name, `omitted, because open starts a single node. ${advice}`)
  }
  const unknownNames = Object.keys(options).filter((name) => !names.includes(name))
  if (unknownNames.length > 0) {
    yield* Effect.logWarning(
      `open ignores unknown options: ${unknownNames.join(", ")}; the valid options are ${names.join(", ")}`
    )
  }
  for (const name of switches) {
    if (typeof (options[name] ?? false) !== "boolean") return yield* invalid(name, "true or false")
  }
  const given = texts.filter((name) => !isAbsent(options[name]))
  if (options.memory === true) {
    return given[0] === undefined
      ? undefined
      : yield* invalid(given[0], "omitted if memory is true")
  }
  for (const name of given) {
    if (isUsable(options[name])) continue
    const expected = 'a string that is not empty and does not begin with "undefined"'
    return yield* invalid(name, `${expected}; is a variable unset?`)
  }
  if (!given.includes("directory")) {
    return yield* invalid(
      "directory",
      "set to a path. In a test, you can pass memory: true instead"
    )
  }
  const keks = given.filter((name) => name !== "directory")
  if (keks.length > 1) return yield* invalid("kekCommand", "omitted if kekFile is set")
  // An encryption cannot be undone, so the option of the layers must not be ignored here.
  if (Reflect.get(options, "beginSealed") === false && options.plaintext !== true) {
    return yield* invalid(
      "plaintext",
      "true for plaintext; only the layers have the option beginSealed"
    )
  }
  if (keks.length === 1 || options.plaintext === true) return
  return yield* invalid(
    "kekCommand" in options && !("kekFile" in options) ? "kekCommand" : "kekFile",
    "set, so that the data is encrypted. For a new store, create a KEK with `sealog kek generate`, or pass plaintext: true"
  )
})
