/**
 * Tracks the browsers that may use the page of `sealog ui`. Each browser has presented a single-use token.
 *
 * At most `browsersMax` browsers can be signed in. At that limit, each new sign-in evicts the least recently
 * used browser. Proof: `test/layers/http/UiServer.test.ts`.
 */
import { createHash, randomBytes, timingSafeEqual } from "node:crypto"

export const browsersMax = 32

const draw = (): string => randomBytes(24).toString("base64url")
const hashOf = (secret: string): Buffer => createHash("sha256").update(secret).digest()

/** Why a secret is refused (`none`, `evicted`, `restarted`), or a token (`used`, `foreign`). */
export type Refusal = "none" | "evicted" | "restarted" | "used" | "foreign"

/** The mutable list of signed-in browsers. */
export class UiSessions {
  /** Ends every token and secret of this process. It grants nothing, and only explains a refusal. */
  private readonly mark = randomBytes(6).toString("base64url")
  /** The hashes of the secrets, from the least to the most recently used. */
  private hashes: ReadonlyArray<Buffer> = []
  private token = draw() + this.mark

  /** The single-use token with which the next browser can sign in. */
  get next(): string {
    return this.token
  }

  isOwn(tokenOrSecret: string): boolean {
    return tokenOrSecret.endsWith(this.mark)
  }

  /**
   * Signs a browser in with `token`, and generates a new token for the next browser. Returns the secret that
   * the browser must send with later requests, or `undefined` if `token` is wrong.
   */
  begin(token: string): string | undefined {
    if (!timingSafeEqual(hashOf(token), hashOf(this.token))) return undefined
    this.token = draw() + this.mark
    const secret = draw() + this.mark
    this.hashes = [...this.hashes, hashOf(secret)].slice(-browsersMax)
    return secret
  }

  /** Returns `undefined` for the secret of a signed-in browser, and marks it as the most recently used. */
  check(secret: string | undefined): Refusal | undefined {
    if (secret === undefined) return "none"
    const hash = hashOf(secret)
    const others = this.hashes.filter((other) => !timingSafeEqual(other, hash))
    if (others.length === this.hashes.length) return this.isOwn(secret) ? "evicted" : "restarted"
    this.hashes = [...others, hash]
    return undefined
  }
}
