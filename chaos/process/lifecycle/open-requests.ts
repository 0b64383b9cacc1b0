/** The commands and the I/O requests that have no response yet. */
import { type Subject, VolumeViolation } from './model.ts';

/** No request may still be open this long after the last fault. */
const AFTER_FAULT_MS = 60_000;

interface OpenRequest {
  readonly subject: Subject;
  readonly description: string;
  /** Never rejects. */
  readonly ended: Promise<unknown>;
}

export class OpenRequests {
  private readonly open = new Set<OpenRequest>();

  track<Value>(subject: Subject, description: string, response: Promise<Value>): Promise<Value> {
    const end = () => this.open.delete(request);
    const request: OpenRequest = { subject, description, ended: response.then(end, end) };
    this.open.add(request);
    return response;
  }

  /** Waits for the requests that are open now. Returns a violation for each that misses the deadline. */
  async expectEnded(faultEndedMs: number): Promise<VolumeViolation[]> {
    const awaited = [...this.open];
    const overdue = Promise.withResolvers<void>();
    const timer = setTimeout(overdue.resolve, Math.max(0, faultEndedMs + AFTER_FAULT_MS - performance.now()));
    await Promise.race([Promise.all(awaited.map(({ ended }) => ended)), overdue.promise]);
    clearTimeout(timer);
    return awaited
      .filter((request) => this.open.has(request))
      .map(({ subject, description }) => {
        const message = `${description} is still open ${AFTER_FAULT_MS} ms after the last fault`;
        return new VolumeViolation('open-request', subject, message);
      });
  }
}
