/**
 * Resolves device names after a read barrier, because a new volume or name may reach this process later than others.
 */
import { ArchipelagoError, volumeIdIn } from '../../base/index.ts';
import type { Attachment, Device, DeviceDescription, DeviceDirectory } from '../../volume/index.ts';
import type { UnconfirmedNames } from './unconfirmed-names.ts';

/** Without a quorum, volumes that this process already has in its registry view are still served. */
const BARRIER_TIMEOUT_MS = 2000;

export class CurrentNames implements DeviceDirectory {
  private readonly directory: DeviceDirectory;
  private readonly barrier: (timeoutMs: number) => Promise<void>;
  private readonly unconfirmed: UnconfirmedNames | undefined;

  /** `barrier` resolves when `directory` reflects everything that was committed before the call. */
  constructor(
    directory: DeviceDirectory,
    barrier: (timeoutMs: number) => Promise<void>,
    unconfirmed?: UnconfirmedNames,
  ) {
    this.unconfirmed = unconfirmed;
    this.directory = directory;
    this.barrier = barrier;
  }

  attach(name: string, opening: number | null = null, isHostDevice = false): Promise<Device> {
    return this.find(name, (isCurrent) => {
      const attaching = this.directory.attach(name, opening, isHostDevice);
      return isCurrent || volumeIdIn(name) !== null
        ? attaching
        : (this.unconfirmed?.track(name, attaching) ?? attaching);
    });
  }

  describe(name: string): Promise<DeviceDescription> {
    return this.find(name, () => this.directory.describe(name));
  }

  reattach(attachment: Attachment): Device {
    return this.directory.reattach(attachment);
  }

  names(): string[] {
    return this.directory.names();
  }

  private async find<Found>(name: string, lookUp: (isCurrent: boolean) => Found | Promise<Found>): Promise<Found> {
    // An id always refers to the same volume, so only an unknown id needs the barrier.
    if (volumeIdIn(name) !== null) {
      try {
        return await lookUp(false);
      } catch (error) {
        if (!isNotFound(error)) throw error;
      }
    }
    return this.afterBarrier(lookUp);
  }

  /** Without a quorum, `lookUp` still runs, but its `not-found` is replaced by the error of the barrier. */
  async afterBarrier<Found>(lookUp: (isCurrent: boolean) => Found | Promise<Found>): Promise<Found> {
    const refusal = await this.barrier(BARRIER_TIMEOUT_MS).then(
      () => null,
      (error: unknown) => error,
    );
    try {
      return await lookUp(refusal === null);
    } catch (error) {
      throw refusal !== null && isNotFound(error) ? refusal : error;
    }
  }
}

function isNotFound(error: unknown): boolean {
  return error instanceof ArchipelagoError && error.code === 'not-found';
}
