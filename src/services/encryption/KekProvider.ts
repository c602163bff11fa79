/**
 * The source of the KEK: a file, an environment variable, a command or a hardware token (SPEC §4).
 *
 * The KEK never appears in the data directory, a log line or an error. An embedder may write a provider for
 * its own key service. The node waits for `load` before it starts, so the provider must handle its own
 * retries and time-outs.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { KeyEncryptionKey } from "../../domain/encryption/DataKey.ts"
import type { KekUnavailable } from "../../domain/encryption/Errors.ts"

/**
 * Supplies a node's key-encryption key (KEK). Every node requires this service. Use a built-in layer such as
 * `KekProviderFile.layer`, or `KekProviderNone.layer` for plaintext.
 *
 * You can also write a provider for your own key management service. The node waits for `load` before it
 * starts, so your provider must handle its own retries and time-outs.
 */
export class KekProvider extends Context.Service<
  KekProvider,
  {
    /** Names the KEK's source in messages, as in `"file /etc/sealog/kek"`. It contains no key material. */
    readonly source: string
    /** True if no KEK source is configured, so that encryption is off on this node. */
    readonly isOff?: boolean
    /**
     * True if the process receives its KEK once, and may erase the source later. Before an encryption begins
     * or a KEK is removed, the node then checks the KEKs that it has loaded, instead of the source alone.
     */
    readonly isFixed?: boolean
    /**
     * Loads the KEK. The node calls this at start-up, and later only before a store's first data keys,
     * during a change of the cluster's KEKs, or when it joins a cluster whose KEKs have changed.
     * Returns `undefined` if the node has no KEK. Such a node can work only with unencrypted data.
     */
    readonly load: Effect.Effect<KeyEncryptionKey | undefined, KekUnavailable>
    /**
     * Reads what the source holds now, without logging or changing anything. The node calls this every few
     * seconds, to warn of a replaced KEK. Only `KekProviderFile` has it; omit it for a key service.
     */
    readonly peek?: Effect.Effect<
      {
        /** The KEK in the source. */
        readonly kek: KeyEncryptionKey
        /** Why `load` would refuse the source all the same. */
        readonly refusal?: KekUnavailable | undefined
      },
      KekUnavailable
    >
  }
>()("sealog/KekProvider") {}
