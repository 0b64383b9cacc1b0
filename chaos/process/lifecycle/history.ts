/** The recent requests and responses of a volume, or the recent faults. The times match those in the nodes' logs. */

const MAX_ENTRIES = 400;
/** A fault that began this long before the first entry may still matter. */
const FAULT_CONTEXT_MS = 20_000;

export class History {
  private readonly entries: { readonly wallMs: number; readonly text: string }[] = [];

  add(text: string): void {
    if (this.entries.push({ wallMs: performance.timeOrigin + performance.now(), text }) > MAX_ENTRIES)
      this.entries.shift();
  }

  /** Returns the entries, merged with the faults of the same period. */
  format(faults: History): string {
    const startMs = (this.entries[0]?.wallMs ?? Date.now()) - FAULT_CONTEXT_MS;
    return [...this.entries, ...faults.entries.filter(({ wallMs }) => wallMs >= startMs)]
      .sort((a, b) => a.wallMs - b.wallMs)
      .map(({ wallMs, text }) => `  ${new Date(wallMs).toISOString().slice(11, 23)} ${text}`)
      .join('\n');
  }
}
