/** An NBD client without its socket. */
import { ClientExports, type Departure } from '../../../../src/gateway/nbd/client-exports.ts';
import type { DataProcess } from './data-process.ts';

/** With `certificate`, the client uses TLS. */
export async function attachGuest({ devices, services }: DataProcess, name: string, certificate?: string) {
  const { volumes, writers, clients } = services;
  const registry = { catalog: volumes.catalog, current: devices.afterBarrier.bind(devices), writers, clients };
  const exports = new ClientExports(devices, registry, certificate, {
    isLocal: certificate === undefined,
    pid: null,
    address: '',
  });
  const device = await exports.attach(name);
  return {
    volumeId: device.volumeId,
    async leave(departure: Partial<Departure> = {}): Promise<void> {
      exports.depart({ isVoluntary: true, hasWritten: true, ...departure });
      await Promise.all([device.close(), writers.whenRecorded()]);
    },
  };
}
