/**
 * The events that the recorded process logs, as lines in its marks file. The trace includes these writes, so
 * it orders the marks among the other writes and syncs. A mark is written after the response it describes.
 */

/** The steps of a run at which power losses are aimed. */
export type Step = "sealing" | "sealedWrites" | "sweep" | "scrub"

export type Mark =
  /** A node starts to open the directory. */
  | { readonly _tag: "Opening" }
  /** The node is serving. */
  | {
      readonly _tag: "Opened"
      readonly term: number
      readonly bootCount: number
      readonly clusterId: string
    }
  /** An acknowledged put. `digest` is the CRC-32 of the value. */
  | {
      readonly _tag: "Put"
      readonly key: string
      readonly digest: number
      readonly revision: number
    }
  | {
      readonly _tag: "Deleted"
      readonly key: string
      readonly deleted: boolean
      readonly revision: number
    }
  | { readonly _tag: "StorageEnvelope"; readonly index: number }
  | { readonly _tag: "CutOver"; readonly index: number }
  | { readonly _tag: "Rotated"; readonly keyId: number }
  | { readonly _tag: "Began" | "Ended"; readonly step: Step }

export const encode = (mark: Mark): string => `${JSON.stringify(mark)}\n`

export const decode = (line: string): Mark => JSON.parse(line) as Mark

/** Returns whether the mark records an acknowledged operation, which must survive a power loss. */
export const isAcknowledgement = ({ _tag }: Mark): boolean =>
  !["Opening", "Opened", "Began", "Ended"].includes(_tag)
