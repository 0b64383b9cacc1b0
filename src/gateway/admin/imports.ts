/**
 * Imports and exports, whose answers stay open. The client writes the volume through NBD meanwhile, or reads a
 * snapshot; its connection is what keeps it: when it is cut, the service removes the snapshot, and the volume unless
 * its import is finished.
 */
import type { ServerResponse } from 'node:http';
import type { AdminService, VolumeView } from '../../api/admin.ts';
import { ArchipelagoError } from '../../base/index.ts';

interface OpenImport {
  response: ServerResponse;
  /**
   * While the service finishes the import it alone decides whether the volume stays: a connection cut now must not
   * abort it.
   */
  finishing: boolean;
  abort(): void;
}

export class Imports {
  readonly #service: AdminService;
  readonly #open = new Map<string, OpenImport>();
  readonly #exports = new Set<ServerResponse>();

  constructor(service: AdminService) {
    this.#service = service;
  }

  /**
   * Begins an import; rejects, with nothing written to `response`, when that fails. `accept` takes the response over
   * for good.
   */
  async begin(
    request: { name: string; size: number; blockSize?: number },
    response: ServerResponse,
    accept: () => void,
  ): Promise<void> {
    if (this.#open.has(request.name))
      throw new ArchipelagoError('exists', `an import of '${request.name}' goes on already`);
    const controller = new AbortController();
    const entry: OpenImport = {
      response,
      finishing: false,
      abort: () => controller.abort(new Error('the import was stopped')),
    };
    this.#open.set(request.name, entry);
    response.once('close', () => {
      if (entry.finishing) return;
      this.#open.delete(request.name);
      entry.abort();
    });
    try {
      const volume = await this.#service.beginImport(request, controller.signal);
      accept();
      if (response.destroyed) return;
      response.writeHead(201, { 'content-type': 'application/x-ndjson' });
      response.write(`${JSON.stringify(volume)}\n`);
    } catch (error) {
      this.#open.delete(request.name);
      throw error;
    }
  }

  /**
   * Rejects, with nothing written to `response`, when there is no snapshot. `accept` takes the response over for good.
   */
  async beginExport(
    request: { volume: string; name: string },
    response: ServerResponse,
    accept: () => void,
  ): Promise<void> {
    const controller = new AbortController();
    response.once('close', () => {
      this.#exports.delete(response);
      controller.abort(new ArchipelagoError('unavailable', 'the export was stopped'));
    });
    const snapshot = await this.#service.beginExport(request, controller.signal);
    accept();
    if (response.destroyed) return;
    this.#exports.add(response);
    response.writeHead(201, { 'content-type': 'application/x-ndjson' });
    response.write(`${JSON.stringify(snapshot)}\n`);
  }

  async finish(name: string): Promise<VolumeView> {
    const entry = this.#open.get(name);
    if (entry === undefined)
      throw new ArchipelagoError('not-found', `no import of '${name}' goes on here`, {
        hint: 'finish it at the node that began it',
      });
    if (entry.finishing) throw new ArchipelagoError('in-use', `the import of '${name}' is being finished already`);
    entry.finishing = true;
    try {
      const volume = await this.#service.finishImport(name);
      this.#open.delete(name);
      entry.response.end();
      return volume;
    } catch (error) {
      entry.finishing = false;
      if (entry.response.destroyed) {
        this.#open.delete(name);
        entry.abort();
      }
      throw error;
    }
  }

  /** Aborts all: the node stops. */
  close(): void {
    for (const { response } of this.#open.values()) response.destroy();
    for (const response of this.#exports) response.destroy();
  }
}
