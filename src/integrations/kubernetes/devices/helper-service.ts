/**
 * Starts the device helpers of the CSI driver's pods as children of this pod, so that they outlive those pods. It also
 * replaces the dead helpers of NBD devices, which the kernel keeps.
 */
import { createServer, type Server } from 'node:http';
import { z } from 'zod';
import { ArchipelagoError, type Log } from '../../../base/index.ts';
import { listenOnUnixSocket } from '../../../sockets/unix-socket.ts';
import { spawnHelper } from '../../host-device/device-helper.ts';
import { hasItsDevice } from '../../host-device/identity.ts';
import { type HostDeviceDriver, isHelperRunning, readRecords, successorValues } from '../../host-device/record.ts';
import { jsonListener, readJson } from '../../json-http.ts';

const valuesSchema = z.record(z.string(), z.string());

export interface HelperServiceOptions {
  /** Directory of the device records. */
  readonly directory: string;
  /** The driver of new devices. */
  readonly driver: HostDeviceDriver;
  readonly log: Log;
}

export class HelperService {
  private readonly options: HelperServiceOptions;
  private readonly server: Server;
  private readonly inFlight = new Set<Promise<unknown>>();
  private adoption: Promise<unknown> = Promise.resolve();
  private isClosed = false;

  constructor(options: HelperServiceOptions) {
    this.options = options;
    this.server = createServer(jsonListener(async (request) => this.start(await readJson(request)), options.log));
  }

  /** Only root may connect: a helper can give any volume of this host a device. */
  listen(socket: string): Promise<void> {
    return listenOnUnixSocket(this.server, socket, { group: null, mode: 0o600 });
  }

  /** Resolves when no further device can appear. */
  async close(): Promise<void> {
    this.isClosed = true;
    this.server.close();
    await Promise.allSettled(this.inFlight);
  }

  /**
   * Starts a successor for each dead helper of an NBD device. Never runs beside a request, which may remove that
   * device: the successor would then create a new one.
   */
  async adoptOrphans(): Promise<void> {
    if (this.isClosed || this.inFlight.size > 0) return;
    this.adoption = this.track(this.adoptAll());
    await this.adoption;
  }

  private async adoptAll(): Promise<void> {
    const { directory, log } = this.options;
    for (const record of await readRecords(directory)) {
      if (record.driver !== 'nbd' || (await isHelperRunning(record))) continue;
      if (!(await hasItsDevice(directory, record))) continue;
      const fields = { volume: record.name, device: record.device };
      await spawnHelper(successorValues(record)).then(
        () => log.info(fields, 'adopted a device'),
        (error: unknown) => log.warn({ ...fields, error: String(error) }, 'cannot adopt a device yet'),
      );
    }
  }

  private async start(body: unknown): Promise<boolean> {
    const { directory, driver } = this.options;
    const values = valuesSchema.safeParse(body).data;
    if (values?.['directory'] !== directory || !/^\d+$/.test(values['id'] ?? ''))
      throw new ArchipelagoError('invalid-argument', `the request is not for a device record in ${directory}`);
    if (this.isClosed) throw new ArchipelagoError('unavailable', 'the pod of the device helpers is stopping');
    const start = () => spawnHelper(values['driver'] === 'auto' ? { ...values, driver } : values);
    return this.track(this.adoption.then(start, start));
  }

  private track<Value>(work: Promise<Value>): Promise<Value> {
    this.inFlight.add(work);
    return work.finally(() => this.inFlight.delete(work));
  }
}
