/**
 * Says which KEKs and clients can use the cluster that `snapshot restore` or `recover` has created. The data
 * come from an earlier time, so a slot or a client that was removed since then is back (SPEC §16).
 *
 * Proof: `test/layers/command/RestoredAccess.test.ts`.
 */
import * as KeySlot from "../../domain/encryption/KeySlot.ts"
import type { Restored } from "../node/restore/SnapshotRestore.ts"

/** Returns the fields for the command's JSON. */
export const jsonOf = ({ clients, fingerprint, slots = [] }: Restored): object => ({
  slots: slots.map(({ name }) => name),
  clients,
  fingerprint
})

/** Returns the closing lines of the command's text, each after a line break. */
export const textOf = (restored: Restored): string =>
  `${revisionText}${encryptionText(restored)}${slotsText(restored)}${clientsText(restored)}`

const revisionText = "\nthe revision has jumped ahead, so fencing numbers need 64 bits"

const encryptionText = ({ isEncrypted }: Restored): string =>
  isEncrypted === true
    ? "\nthe new store is encrypted, and cannot be read without the KEK"
    : "\nthe new store is not encrypted"

function slotsText({ slots = [] }: Restored): string {
  if (slots.length === 0) return ""
  return `\nthe KEKs of these slots open the new cluster: ${KeySlot.textOf(slots)}. If a KEK was removed after these data were saved, it is back; remove it again with \`sealog encryption slot remove\` or \`rotate-kek\``
}

function clientsText({ clients = [], isClosed }: Restored): string {
  if (clients.length > 0) {
    return `\nthese clients have access: ${clients.join(", ")}. If a client was removed after these data were saved, it is back; remove it again with \`sealog access remove\``
  }
  return isClosed === true
    ? "\nthe new cluster refuses every client for now: like the old cluster, it requires an access file, and none exists yet. Start the node, then run `sealog access add` or `sealog access open` with --endpoint DIRECTORY/SOCKET"
    : "\nthe new cluster has no access files; until you create one, it serves only a node's own account and root"
}
