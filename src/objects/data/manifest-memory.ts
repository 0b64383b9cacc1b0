/** Bounds the static manifests that a gateway holds in memory. A download holds its manifest until it ends. */
import { ArchipelagoError } from '../../base/index.ts';

const TOTAL_BYTES = 192 << 20;
/** Enough for one object with the deepest nesting of the largest manifests. */
const ACCOUNT_BYTES = 96 << 20;
/** Smaller manifests are not counted. The connection limit bounds their sum. */
const UNCOUNTED_BYTES = 32 << 10;

export class ManifestMemory {
  private totalBytes = 0;
  private readonly accountBytes = new Map<string, number>();

  /**
   * Returns the function that ends the reservation. Fails with `unavailable` at the limit: readers of nested manifests
   * that waited for each other would deadlock.
   */
  reserve(account: string, bytes: number): () => void {
    if (bytes <= UNCOUNTED_BYTES) return () => undefined;
    if (this.totalBytes + bytes > TOTAL_BYTES || (this.accountBytes.get(account) ?? 0) + bytes > ACCOUNT_BYTES)
      throw new ArchipelagoError('unavailable', `too many large manifests are in use for account ${account}`, {
        hint: 'try again',
      });
    this.charge(account, bytes);
    return () => this.charge(account, -bytes);
  }

  private charge(account: string, bytes: number): void {
    const held = (this.accountBytes.get(account) ?? 0) + bytes;
    this.totalBytes += bytes;
    if (held === 0) this.accountBytes.delete(account);
    else this.accountBytes.set(account, held);
  }
}
