/** Uploads and a guest that keep running while a test kills or stops index processes. */
import { expect } from 'vitest';
import { type FileService, requestObject } from '../../../chaos/process/file-service.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import type { Cluster } from './cluster.ts';
import { eventually, sleep } from './wait.ts';

const TIMEOUT_MS = 60_000;
const UPLOADERS = 4;
const BLOCK_BYTES = 4096;

export class IndexLoad {
  /** The longest time that the guest has waited for a write and a read. */
  longestGuestWaitMs = 0;
  guestWrites = 0;
  private readonly service: FileService;
  private readonly container: string;
  private readonly acknowledged: string[] = [];
  private readonly work: Promise<unknown>;
  private isRunning = true;

  /** The guest is attached once, and fails if it loses its connection. */
  static async start(cluster: Cluster, service: FileService, container: string, node: string): Promise<IndexLoad> {
    await cluster.createVolume(container, '1M', node);
    expect(await send(service, 0, 'PUT', container)).toMatchObject({ status: 201 });
    return new IndexLoad(service, container, await NbdClient.connect(cluster.uri(container, node)));
  }

  private constructor(service: FileService, container: string, guest: NbdClient) {
    this.service = service;
    this.container = container;
    this.work = Promise.all([this.runGuest(guest), ...Array.from({ length: UPLOADERS }, (_, id) => this.upload(id))]);
    // `finish` reports a failure.
    this.work.catch(() => undefined);
  }

  /** Resolves when uploads that started after the call were acknowledged. */
  async progress(): Promise<void> {
    const target = this.acknowledged.length + 3 * UPLOADERS;
    await Promise.race([this.work, eventually('uploads continue', () => this.acknowledged.length >= target)]);
  }

  /** Ends the load, and expects that the container has exactly the acknowledged objects. */
  async finish(): Promise<void> {
    this.isRunning = false;
    await this.work;
    const { service, container, acknowledged } = this;
    const listed: string[] = [];
    for (let count = -1; count < listed.length; ) {
      count = listed.length;
      const { body } = await send(service, 0, 'GET', `${container}?marker=${listed.at(-1) ?? ''}`);
      listed.push(...body.toString().split('\n').filter(Boolean));
    }
    expect(listed).toEqual(acknowledged.toSorted());
    for (const name of acknowledged)
      expect((await send(service, 0, 'GET', `${container}/${name}`)).body.toString()).toBe(name);
  }

  /** The gateway retries for its clients, so every upload must succeed. */
  private async upload(id: number): Promise<void> {
    const node = id % this.service.storageUrls.length;
    for (let count = 0; this.isRunning; count++) {
      const name = `${id}-${count}`;
      const { status } = await send(this.service, node, 'PUT', `${this.container}/${name}`, Buffer.from(name));
      expect(status, name).toBe(201);
      this.acknowledged.push(name);
      await sleep(20);
    }
  }

  private async runGuest(guest: NbdClient): Promise<void> {
    while (this.isRunning) {
      const block = Buffer.alloc(BLOCK_BYTES, `${this.guestWrites} `);
      const startedMs = performance.now();
      await guest.write(0, block);
      expect(block.equals(await guest.read(0, BLOCK_BYTES))).toBe(true);
      if (this.guestWrites++ > 0)
        this.longestGuestWaitMs = Math.max(this.longestGuestWaitMs, performance.now() - startedMs);
      await sleep(5);
    }
    await guest.close();
  }
}

async function send(service: FileService, node: number, method: string, path: string, body?: Buffer) {
  const response = await requestObject(service, node, path, { method, timeoutMs: TIMEOUT_MS, ...(body && { body }) });
  if (typeof response === 'string') throw new Error(`${method} ${path}: ${response}`);
  return response;
}
