/**
 * Every decoder that reads bytes from a disk, a network or an operator. `DecoderList.test.ts` fails if a new
 * decoder is missing here.
 */
import type { Decoder } from "./Decoder.ts"
import * as CapabilityDecoders from "./decoders/CapabilityDecoders.ts"
import * as DirectDecoders from "./decoders/DirectDecoders.ts"
import * as FileDecoders from "./decoders/FileDecoders.ts"
import * as KekDecoders from "./decoders/KekDecoders.ts"
import * as KvDecoders from "./decoders/KvDecoders.ts"
import * as LogDecoders from "./decoders/LogDecoders.ts"
import * as NameDecoders from "./decoders/NameDecoders.ts"
import * as NoteDecoders from "./decoders/NoteDecoders.ts"
import * as PeerDecoders from "./decoders/PeerDecoders.ts"
import * as ResealDecoders from "./decoders/ResealDecoders.ts"
import * as StateDecoders from "./decoders/StateDecoders.ts"
import * as TextDecoders from "./decoders/TextDecoders.ts"
import * as WatchDecoders from "./decoders/WatchDecoders.ts"

export const decoders: ReadonlyArray<Decoder> = [
  ...LogDecoders.decoders,
  ...PeerDecoders.decoders,
  ...CapabilityDecoders.decoders,
  ...StateDecoders.decoders,
  ...ResealDecoders.decoders,
  ...NameDecoders.decoders,
  ...NoteDecoders.decoders,
  ...KekDecoders.decoders,
  ...KvDecoders.decoders,
  ...DirectDecoders.decoders,
  ...FileDecoders.decoders,
  ...TextDecoders.decoders,
  ...WatchDecoders.decoders
]

/** Modules that match the test's pattern but are not fuzzed, each with the reason. */
export const others: Readonly<Record<string, string>> = {
  "domain/base/bytes/ByteReader.ts": "the cursor of all decoders, run by each of them",
  "domain/base/bytes/CommandBody.ts":
    "the first two bytes of a command, read by each decoder of one",
  "domain/server/api/TimeoutHeader.ts": "one call of Number, and any text gives a valid time-out",
  "domain/membership/access/CallerHeader.ts":
    "accepts any text: an unreadable header means an anonymous caller",
  "domain/store/kv/KvMachine.ts": "hands a query to `kv/Command` and decodes nothing itself",
  "domain/encryption/names/CheckedReader.ts":
    "hands each row to its table's check and decodes nothing itself",
  "domain/encryption/names/NameNode.ts":
    "reads only authenticated nodes, and an id of a fixed length",
  "domain/encryption/names/StateFile.ts":
    "its `lockedReader` passes rows on and decodes nothing itself"
}
