/**
 * Checks the options that all embedded nodes have in common, before anything is opened.
 *
 * Proof: `test/layers/node/SettingRules.test.ts`, `test/layers/node/RunsAlone.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"
import * as NodeEvent from "../../domain/base/telemetry/NodeEvent.ts"
import { NodeName } from "../../domain/Ids.ts"
import type { SettingRefused } from "../../domain/SettingRefused.ts"
import { KekProvider } from "../../services/encryption/KekProvider.ts"
import type { NodeConfig, NodeSettings, NodeSettingsInput } from "../../services/node/NodeConfig.ts"
import { isAbsent, isGiven, misspeltOf } from "../base/calls/OptionArguments.ts"
import * as NodeGlobals from "../base/runtime/NodeGlobals.ts"
import * as NodeConfigLive from "./NodeConfigLive.ts"
import * as NodeParts from "./NodeParts.ts"
import { invalid } from "./SettingRules.ts"

interface Options extends NodeParts.Options {
  readonly nodeName: NodeName
  readonly rebuildState?: boolean | undefined
  readonly forgetRollback?: boolean | undefined
  readonly settings?: NodeSettingsInput | undefined
  readonly routineLogLevel?: NodeEvent.RoutineLevel | undefined
}

const memberNames = [
  "bootstrap",
  "bootstrapSecret",
  "join",
  "peerListen",
  "peerAdvertise",
  "listen",
  "advertise",
  "logAccess",
  "tls"
]

const checkAlone = Effect.fnUntraced(function* (options: Options) {
  // With one of these options, a program expects a cluster. Each process would found its own store.
  const refused = ["bootstrap", "join"].find((name) => isGiven(Reflect.get(options, name)))
  const expected = "omitted, because this node runs alone. For a cluster, use a layer of Member"
  if (refused !== undefined) return yield* invalid(refused, expected)
  const ignored = memberNames.filter((name) => !isAbsent(Reflect.get(options, name)))
  if (ignored.length === 0) return
  yield* Effect.logWarning(
    `node ${options.nodeName} runs alone and opens no port, so it ignores ${ignored.join(", ")}; use a layer of Member`
  )
})

/** The names of all options, across all kinds of node. Any other name causes a warning. */
const names = new Set([
  ...["nodeName", "settings", "beginSealed", "directory", "disk", "cluster", "csprng"],
  ...memberNames,
  ...["routineLogLevel", "machinePrefixes", "parts", "rebuildState", "forgetRollback"]
])

/** Whether the node has no source of keys. A keystore of the program can have a source of its own. */
export const isEncryptionOff = ({ parts }: NodeParts.Options): Effect.Effect<boolean> =>
  Effect.map(
    Effect.serviceOption(KekProvider),
    Option.exists(({ isOff }) => isOff === true && parts?.keystore === undefined)
  )

/** Checks only the node name. Use it if a layer needs the name before {@link layer} is built. */
export const checkName = ({ nodeName }: Options): Effect.Effect<void, SettingRefused> =>
  Schema.is(NodeName)(nodeName)
    ? Effect.void
    : Effect.fail(invalid("nodeName", "1 to 64 letters, digits, dots, hyphens or underscores"))

/**
 * Checks the options. Most unknown options cause only a warning, because a program may keep unrelated options
 * in the same object.
 */
export const check = Effect.fnUntraced(function* (options: Options) {
  NodeGlobals.check()
  yield* checkName(options)
  for (const name of ["beginSealed", "rebuildState", "forgetRollback"] as const) {
    if (typeof (options[name] ?? false) !== "boolean") return yield* invalid(name, "true or false")
  }
  if (!NodeParts.isReplacements(options.parts ?? {})) {
    return yield* invalid(
      "parts",
      "an object of layers named keystore, barrier, sidecar or wrapFlag"
    )
  }
  if (options.beginSealed === true && (yield* isEncryptionOff(options))) {
    return yield* invalid(
      "beginSealed",
      "omitted when the node has no KEK. To encrypt the data, provide a KEK (KekProviderFile, for example)"
    )
  }
  // An encryption cannot be undone, so the option of `open` must not be ignored here.
  const asksPlaintext =
    Reflect.get(options, "plaintext") === true && options.beginSealed === undefined
  if (asksPlaintext && !(yield* isEncryptionOff(options))) {
    return yield* invalid(
      "beginSealed",
      "false for plaintext; only `open` has the option plaintext"
    )
  }
  if (!NodeEvent.routineLevels.includes(options.routineLogLevel ?? "Debug")) {
    return yield* invalid("routineLogLevel", '"Debug" or "Info"')
  }
  // Without one of these, the node would found a store of its own, or keep no access log.
  const misspelt = misspeltOf(options, "bootstrap", "logAccess")
  if (misspelt !== undefined) return yield* invalid(misspelt, `spelt "${misspelt}"`)
  const unknownNames = Object.keys(options).filter((name) => !names.has(name))
  if (unknownNames.length === 0) return
  yield* Effect.logWarning(
    `node ${options.nodeName} ignores unknown options: ${unknownNames.join(", ")}. Check the spelling. Limits and time-outs belong in the "settings" option`
  )
})

/** Runs {@link check}, and then provides the node's settings. */
export const layer = (
  options: Options,
  defaults?: Partial<NodeSettings>
): Layer.Layer<NodeConfig, SettingRefused> =>
  Layer.unwrap(Effect.map(check(options), () => NodeConfigLive.layerOf(options.settings, defaults)))

/** Like {@link layer}, for a node that has no peers. */
export const layerAlone = (
  options: Options,
  defaults?: Partial<NodeSettings>
): Layer.Layer<NodeConfig, SettingRefused> =>
  Layer.unwrap(Effect.map(checkAlone(options), () => layer(options, defaults)))
