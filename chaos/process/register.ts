/** A model of a value that is written by commands, each of which is applied at most once. */
export class Register<Value> {
  private current: Value;
  /** Values written with an unknown outcome and not observed yet, once for each write. */
  private pending: readonly Value[] = [];

  constructor(value: Value) {
    this.current = value;
  }

  get value(): Value {
    return this.current;
  }

  /** Whether no in-flight write can still change the value. */
  get isSettled(): boolean {
    return this.pending.length === 0;
  }

  acknowledged(value: Value): void {
    this.current = value;
  }

  unknown(value: Value): void {
    this.pending = [...this.pending, value];
  }

  /** Records an observation. Returns false if the register cannot have this value now. */
  observe(value: Value): boolean {
    if (value === this.current) return true;
    if (!this.pending.includes(value)) return false;
    this.current = value;
    this.spent(value);
    return true;
  }

  /** Records that other evidence shows this write has already been applied once. */
  spent(value: Value): void {
    const place = this.pending.indexOf(value);
    if (place >= 0) this.pending = this.pending.toSpliced(place, 1);
  }

  /** Call this when no process can still apply a write, and the current value has been observed since. */
  settle(): void {
    this.pending = [];
  }

  describe(): string {
    return [...new Set([this.current, ...this.pending])].join(' or ');
  }
}
