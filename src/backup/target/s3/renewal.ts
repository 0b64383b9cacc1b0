/** Follows credentials that another program renews in their file. The SDK renews those of roles and helpers itself. */
import { ArchipelagoError, type Clock, SerialQueue } from '../../../base/index.ts';
import { resolveSettings, type S3Settings } from './settings.ts';

/** How long after their expiry new credentials may arrive. */
const GRACE_MS = 30_000;

type Credentials = NonNullable<S3Settings['credentials']>;

export class CredentialRenewal {
  /** Counts the renewals that the client has applied. */
  generation = 0;
  private current: Credentials;
  private readonly endpoint: string | undefined;
  private readonly clock: Clock;
  private readonly reads = new SerialQueue();
  private hasSucceeded = false;
  private refusedSinceMs: number | null = null;

  constructor(credentials: Credentials, endpoint: string | undefined, clock: Clock) {
    this.current = credentials;
    this.endpoint = endpoint;
    this.clock = clock;
  }

  /** The SDK changes the object that it receives. */
  readonly provide = async (): Promise<Credentials> => ({ ...this.current });

  succeeded(): void {
    this.hasSucceeded = true;
  }

  /** Returns true if the credentials are newer than those of `generation`. `apply` must call `provide`. */
  renew(generation: number, apply: () => Promise<unknown>): Promise<boolean> {
    return this.reads.run(async () => {
      if (generation !== this.generation) return true;
      const settings = await resolveSettings(process.env).catch((error: unknown) => {
        // The file may be half written.
        if (!(error instanceof ArchipelagoError)) throw error;
      });
      // The credentials for another server must not reach this one.
      if (settings?.credentials === undefined || settings.endpoint !== this.endpoint) return false;
      if (JSON.stringify(settings.credentials) === JSON.stringify(this.current)) return false;
      this.current = settings.credentials;
      await apply();
      this.generation++;
      this.refusedSinceMs = null;
      return true;
    });
  }

  /** An operation whose credentials have never worked loses nothing by failing at once. */
  mayWait(): boolean {
    this.refusedSinceMs ??= this.clock.nowMs();
    return this.hasSucceeded && this.clock.nowMs() - this.refusedSinceMs < GRACE_MS;
  }
}
