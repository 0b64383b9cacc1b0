/**
 * Devices by what the cluster calls them now: this process hears of a new volume, or of a new name, a moment later than
 * others may.
 */
import { ArchipelagoError, volumeIdIn } from '../../base/index.ts';
import type { Attachment, Device, DeviceDescription, DeviceDirectory } from '../../volume/index.ts';

/** Without a quorum, images that are known go on being served. */
const ASK_WITHIN_MS = 2000;

export class CurrentNames implements DeviceDirectory {
  private readonly directory: DeviceDirectory;
  private readonly barrier: (timeoutMs: number) => Promise<void>;

  /** `barrier` resolves when `directory` knows all that was committed at the call. */
  constructor(directory: DeviceDirectory, barrier: (timeoutMs: number) => Promise<void>) {
    this.directory = directory;
    this.barrier = barrier;
  }

  attach(name: string, opening: number | null = null, isHostDevice = false): Promise<Device> {
    return this.find(name, () => this.directory.attach(name, opening, isHostDevice));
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

  private async find<Found>(name: string, look: () => Found | Promise<Found>): Promise<Found> {
    // An id belongs to the same volume for ever, so only an unknown one is asked for.
    if (volumeIdIn(name) !== null) {
      try {
        return await look();
      } catch (error) {
        if (!isNotFound(error)) throw error;
      }
    }
    const refusal = await this.barrier(ASK_WITHIN_MS).then(
      () => null,
      (error: unknown) => error,
    );
    try {
      return await look();
    } catch (error) {
      throw refusal !== null && isNotFound(error) ? refusal : error;
    }
  }
}

function isNotFound(error: unknown): boolean {
  return error instanceof ArchipelagoError && error.code === 'not-found';
}
