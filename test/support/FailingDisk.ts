/** A memory disk that loses power before the commit that the test chooses. */
import type { Changes } from "../../src/domain/storage/Changes.ts"
import type { LogChanges } from "../../src/layers/storage/LogEnvironment.ts"
import { MemoryDisk } from "../../src/layers/storage/MemoryDisk.ts"

export class FailingDisk extends MemoryDisk {
  /** How many more log writes and state commits will reach the disk. */
  commitsLeft = Number.POSITIVE_INFINITY

  override writeLog(opening: number, changes: LogChanges): Error | undefined {
    return this.spent() ?? super.writeLog(opening, changes)
  }

  override commit(changes: Changes): Error | undefined {
    return this.spent() ?? super.commit(changes)
  }

  private spent(): Error | undefined {
    if (this.commitsLeft <= 0) return new Error("the power is gone")
    this.commitsLeft -= 1
    return undefined
  }
}
