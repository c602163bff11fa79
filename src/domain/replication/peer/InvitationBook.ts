/**
 * The invitations that this member has issued, and the nodes that have claimed them (SPEC §15).
 *
 * A key pair is derived from each invitation's secret. The issuing member keeps only the public key, and only
 * in memory. So an attacker cannot get an invitation from the Raft log, a snapshot or a copied data
 * directory. An invitation admits only one data directory, and only once.
 * Proof: `InvitationBook.test.ts`.
 */
import type { Incarnation } from "../../Ids.ts"
import type { Introduction } from "./Introduction.ts"
import type { BookLimits } from "./IntroductionBook.ts"

interface Entry<Host> {
  readonly untilMillis: number
  readonly host: Host
  /** The data directory that first presented the invitation. */
  claimedBy: Incarnation | undefined
  /** True once the invited node has become a member, even if it was removed later. */
  isUsed: boolean
  /** Why the last attempt to add the invited node failed. */
  why: string | undefined
}

const unclaimed = { claimedBy: undefined, isUsed: false, why: undefined }

/**
 * A mutable store of the invitations that this member has issued. `Host` identifies the client that requested
 * an invitation.
 */
export class InvitationBook<Host> {
  private readonly limits: BookLimits
  /** The invitations, oldest first. Each map key is an invitation's public key in hex. */
  private readonly entries = new Map<string, Entry<Host>>()

  constructor(limits: BookLimits) {
    this.limits = limits
  }

  /** Stores an invitation. Returns false if the limit of unused invitations is reached. */
  keep(publicKey: Uint8Array, atMillis: number, host: Host): boolean {
    for (const [key, { untilMillis }] of this.entries) {
      if (untilMillis <= atMillis) this.entries.delete(key)
    }
    const unusedEntries = [...this.entries.values()].filter(({ isUsed }) => !isUsed)
    if (unusedEntries.length >= this.limits.countMax) return false
    const untilMillis = atMillis + this.limits.keptMillis
    this.entries.set(hexOf(publicKey), { untilMillis, host, ...unclaimed })
    return true
  }

  /**
   * Returns whether the node may use the invitation that `publicKey` identifies. An invitation is reserved
   * for the data directory of the first node that presents it. That node may present the invitation again,
   * because a joining node keeps asking until it is admitted.
   */
  claims(
    publicKey: Uint8Array,
    { incarnation }: Pick<Introduction, "incarnation">,
    atMillis: number
  ): boolean {
    const entry = this.entries.get(hexOf(publicKey))
    if (entry === undefined || entry.untilMillis <= atMillis) return false
    entry.claimedBy ??= incarnation
    return entry.claimedBy === incarnation
  }

  /** Whether the invitation exists and has not admitted a node yet. */
  isOpen(publicKey: Uint8Array): boolean {
    return this.entries.get(hexOf(publicKey))?.isUsed === false
  }

  hostOf(publicKey: Uint8Array): Host | undefined {
    return this.entries.get(hexOf(publicKey))?.host
  }

  use(publicKey: Uint8Array): void {
    const entry = this.entries.get(hexOf(publicKey))
    if (entry !== undefined) entry.isUsed = true
  }

  fail(publicKey: Uint8Array, why: string): void {
    const entry = this.entries.get(hexOf(publicKey))
    if (entry !== undefined) entry.why = why
  }

  whyNot(publicKey: Uint8Array): string | undefined {
    return this.entries.get(hexOf(publicKey))?.why
  }
}

const hexOf = (publicKey: Uint8Array): string => Buffer.from(publicKey).toString("hex")
