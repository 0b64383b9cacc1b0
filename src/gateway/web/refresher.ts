/** Runs one request at a time, and turns a burst of demands into few requests. It needs no browser. */

/** The shortest pause between the end of a request and the start of the next one that an event demands. */
export const PAUSE_MS = 500;
/** The pause after a slow request is this multiple of its duration, so that a page cannot keep a node busy. */
const PAUSE_FACTOR = 10;
const MAX_PAUSE_MS = 3000;
export const RETRY_MS = 5000;

export interface RefresherOptions<Data> {
  fetch(signal: AbortSignal): Promise<Data>;
  onData(data: Data): void;
  onError(error: unknown): void;
  nowMs(): number;
  setTimer(delayMs: number, callback: () => void): () => void;
  /** While this returns false, no request starts. The owner must call `demand` when that ends. */
  isActive(): boolean;
  /** Also refreshes at this interval. */
  everyMs?: number | undefined;
}

export class Refresher<Data> {
  readonly #options: RefresherOptions<Data>;
  #request: AbortController | null = null;
  #cancelTimer = () => {};
  #isPausing = false;
  #isDemanded = false;
  #isStopped = false;

  constructor(options: RefresherOptions<Data>) {
    this.#options = options;
  }

  /** Ensures that a request starts after this call, soon. */
  demand(): void {
    this.#isDemanded = true;
    if (this.#request === null && !this.#isPausing && this.#options.isActive()) void this.reload();
  }

  /** Starts a request now, and discards the response to the one in flight. Never rejects. */
  async reload(): Promise<void> {
    if (this.#isStopped) return;
    this.#cancel();
    const request = new AbortController();
    this.#request = request;
    this.#isDemanded = false;
    const startMs = this.#options.nowMs();
    let nextMs = this.#options.everyMs;
    try {
      const data = await this.#options.fetch(request.signal);
      if (request.signal.aborted) return;
      this.#options.onData(data);
    } catch (error) {
      if (request.signal.aborted) return;
      this.#options.onError(error);
      if (!isFinal(error)) nextMs = RETRY_MS;
    }
    if (!request.signal.aborted) this.#pause(this.#options.nowMs() - startMs, nextMs);
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancel();
  }

  #pause(durationMs: number, nextMs: number | undefined): void {
    const pauseMs = Math.min(MAX_PAUSE_MS, Math.max(PAUSE_MS, PAUSE_FACTOR * durationMs));
    const { setTimer } = this.#options;
    this.#request = null;
    this.#isPausing = true;
    this.#cancelTimer = setTimer(pauseMs, () => {
      this.#isPausing = false;
      if (this.#isDemanded) this.demand();
      else if (nextMs !== undefined) this.#cancelTimer = setTimer(Math.max(0, nextMs - pauseMs), () => this.demand());
    });
  }

  #cancel(): void {
    this.#request?.abort();
    this.#cancelTimer();
  }
}

/** A refused request would be refused again. */
function isFinal(error: unknown): boolean {
  const status = (error as { status?: number } | null)?.status ?? 0;
  return status >= 400 && status < 500 && status !== 429;
}
