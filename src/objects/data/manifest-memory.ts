/**
 * Bounds the documents that a gateway holds in memory: static manifests, hashmaps and the XML of S3 requests.
 * A download holds its manifest until it ends.
 */
import { AccountOverload } from '../account-overload.ts';

/** Smaller documents are not counted. The connection limit bounds their sum. */
const UNCOUNTED_BYTES = 32 << 10;

export class ManifestMemory {
  /** An account may use half. The default is enough for the deepest nesting of the largest manifests. */
  limitBytes = 192 << 20;
  private totalBytes = 0;
  private readonly accountBytes = new Map<string, number>();

  /**
   * Returns the function that ends the reservation. Fails with `unavailable` at the limit: readers of nested manifests
   * that waited for each other would deadlock.
   */
  reserve(account: string, bytes: number): () => void {
    if (bytes <= UNCOUNTED_BYTES) return () => undefined;
    if (
      this.totalBytes + bytes > this.limitBytes ||
      (this.accountBytes.get(account) ?? 0) + bytes > this.limitBytes / 2
    )
      throw new AccountOverload(
        `too many large documents are in memory for account ${account}`,
        'try again, or raise objects.documentMemoryBytes',
      );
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
