/**
 * Finds any 8 consecutive bytes of a known name. Shorter names are ignored, because ciphertext would contain
 * them by chance. Proof: `SealedNames.test.ts`.
 */
const windowBytes = 8

/** Mutable. */
export class NameWindows {
  private readonly windows = new Set<string>()
  /** Marks the first two bytes of each window, so that a search skips most positions. */
  private readonly isStart = new Uint8Array(1 << 16)

  /** `name` has one character per byte. */
  add(name: string): void {
    for (let at = 0; at + windowBytes <= name.length; at++) {
      this.windows.add(name.slice(at, at + windowBytes))
      this.isStart[(name.charCodeAt(at) << 8) | name.charCodeAt(at + 1)] = 1
    }
  }

  isIn(bytes: Uint8Array): boolean {
    for (let at = 0; at + windowBytes <= bytes.length; at++) {
      if (this.isStart[(bytes[at]! << 8) | bytes[at + 1]!] === 0) continue
      if (this.windows.has(String.fromCharCode(...bytes.subarray(at, at + windowBytes))))
        return true
    }
    return false
  }
}
