/**
 * A simulated `archipelago backup` command: the real engine, as a client of a node's real handlers and devices. It can
 * be suspended or killed before any request.
 */
import type { Output } from '../../../../src/api/admin.ts';
import type { AdminClient, AdminStream } from '../../../../src/api/client/client.ts';
import type { Stream } from '../../../../src/api/handlers.ts';
import { SOCKET_CLIENT } from '../../../../src/api/roles.ts';
import type { ObjectContext } from '../../../../src/backup/objects/transfer.ts';
import { openTarget } from '../../../../src/backup/target/target.ts';
import { ArchipelagoError, EMPTY, Prng, pause, type VolumeId } from '../../../../src/base/index.ts';
import { volumeOf } from '../../../../src/gateway/nbd/export-names.ts';
import { parseNbdUri } from '../../../../src/nbd/uri.ts';
import { IO_FLUSH, IO_READ, IO_WRITE, IO_ZERO, type IoKind } from '../../../../src/volume/index.ts';
import { Host } from '../../host.ts';
import { type LocalAdmin, localAdmin } from '../../local-admin.ts';
import { submit } from '../../ownership/io.ts';
import { ZEROS } from '../cells.ts';
import type { Node } from '../cluster/node.ts';
import type { Run } from '../run.ts';

/** Each delay costs a turn of the simulation, and a few of them already reorder parallel requests. */
const DELAY_CHANCE = 0.05;

interface Export {
  readonly uri?: string | undefined;
}

export interface Session extends Export {
  readonly bases?: readonly Export[];
}

const copyOf = <Value>(value: Value): Value => (value === undefined ? value : JSON.parse(JSON.stringify(value)));

const send = ({ request }: LocalAdmin, id: string, input?: object): Promise<unknown> =>
  Reflect.apply(request, null, [id, copyOf(input)]);

export class BackupProcess {
  /** The engine passes the URI of a session on unchanged, so a value in its place can identify the process. */
  static readonly connectDisk = (uri: () => Promise<unknown>) => uri();

  readonly node: Node;
  /** Resolves with the request before which the process is suspended, once no call to its node is in flight. */
  readonly suspension = Promise.withResolvers<string>();
  /** Selects that request. */
  suspendsAt: (request: string) => boolean = () => false;
  isTargetDown = false;
  readonly host: Host;
  private readonly run: Run;
  private readonly random: Prng;
  private resumed: PromiseWithResolvers<void> | null = null;
  private readonly calls = new Set<Promise<unknown>>();
  /** Closes the sessions, devices and sockets. */
  private readonly closers = new Set<() => unknown>();
  private isKilled = false;
  private readonly nodeLost = new AbortController();

  constructor(run: Run, node = run.anyNode()) {
    this.run = run;
    this.node = node;
    this.host = new Host('backup', run.cluster.time.scheduler, 1, () => undefined);
    this.random = new Prng(run.random.next32());
  }

  async start<Result>(work: (context: ObjectContext) => Promise<Result>): Promise<Result> {
    const { clock } = this.host;
    const transport = this.run.model.target.connect(clock, this.random.chance(0.7), async (request) => {
      if (this.random.chance(DELAY_CHANCE)) await pause(clock, 1 + this.random.below(5));
      await this.gate(request);
      if (this.isTargetDown) throw new ArchipelagoError('unavailable', 'the target is down');
    });
    const client = { request: this.request, open: this.open } as unknown as AdminClient;
    const connectObjects = (socket: string) =>
      this.call('connect', async () => {
        const port = this.node.jobSockets.get(socket)!;
        this.closeAtExit(() => port.close());
        return port;
      });
    const { signal } = new AbortController();
    return work({ target: await openTarget(transport, {}), clock, signal, client, connectObjects });
  }

  resume(): void {
    if (this.run.cluster.nodes.get(this.node.name) !== this.node) {
      this.nodeLost.abort(new ArchipelagoError('unavailable', `node ${this.node.name} has stopped`));
      this.disconnect();
    }
    this.resumed?.resolve();
  }

  /** Ends the process, which must be suspended or finished. */
  kill(): void {
    this.isKilled = true;
    this.host.crash();
    this.disconnect();
  }

  /** The kernel also closes a connection whose setup was in flight at the exit. */
  private closeAtExit(close: () => unknown): void {
    this.closers.add(close);
    if (this.isKilled) this.disconnect();
  }

  private disconnect(): void {
    for (const close of this.closers) close();
    this.closers.clear();
  }

  protected async gate(request: string): Promise<void> {
    if (this.resumed === null && this.suspendsAt(request)) {
      this.resumed = Promise.withResolvers();
      void pause(this.host.clock, 1)
        .then(() => Promise.allSettled(this.calls))
        .then(() => this.suspension.resolve(request));
    }
    await this.resumed?.promise;
  }

  private async call<Result>(request: string, start: () => Promise<Result>): Promise<Result> {
    await this.gate(request);
    this.nodeLost.signal.throwIfAborted();
    const call = start();
    this.calls.add(call);
    return call.finally(() => this.calls.delete(call));
  }

  private readonly request = (id: string, input?: object) =>
    this.call(id, async () => {
      // The status of nodes is not simulated. The engine requests a URI only to check that the volume exists.
      if (id === 'clusterStatus') return { level: this.run.registry.level };
      if (id === 'volumeUri') return this.node.services.cluster.find((input as { name: string }).name);
      return copyOf(await send(this.node.admin, id, input));
    });

  private readonly open = (id: string, input: object) =>
    this.call(id, async (): Promise<AdminStream<unknown>> => {
      const [connection, ended] = [new AbortController(), new AbortController()];
      const admin = localAdmin(this.node.handlers, connection.signal);
      const { value, job } = await this.begin(id, input, () => send(admin, id, input) as Promise<Stream<Session>>);
      const close = () => {
        connection.abort();
        job.cancel(new ArchipelagoError('unavailable', 'the client disconnected'));
      };
      const end = () => connection.signal.aborted || ended.abort(new ArchipelagoError('unavailable', 'the job ended'));
      job.result.then(end, end);
      this.closeAtExit(close);
      const attachable = (disk: Export) => ({ ...copyOf(disk), uri: () => this.attach(disk.uri!) });
      return {
        value: { ...attachable(value), bases: value.bases?.map(attachable) },
        jobId: this.node.services.jobs.add(job, { caller: SOCKET_CLIENT.name, role: 'admin' }),
        lost: AbortSignal.any([ended.signal, this.nodeLost.signal]),
        close,
      };
    });

  /** Starts a session, and records it in the model. */
  protected async begin(id: string, _input: object, start: () => Promise<Stream<Session>>): Promise<Stream<Session>> {
    const stream = await start();
    if (id === 'beginBackup') this.recordBackup(stream.value as Output<'beginBackup'>);
    if (id === 'beginRestore') this.recordRestore(stream.value.uri!);
    return stream;
  }

  /** No other operation runs while a call is in flight, so the model has the content of the snapshot. */
  private recordBackup({ id, snapshot, volumeId }: Output<'beginBackup'>): void {
    const { model } = this.run;
    const disk = model.disks.get(Number(snapshot.id) as VolumeId) ?? model.disks.get(Number(volumeId) as VolumeId)!;
    const { cells, unshared } = model.contentOf(disk);
    unshared.clear();
    model.target.contents.set(id, { cells, sizeBytes: disk.sizeBytes });
  }

  /** After a disaster, the adoption may find the log of an unfinished restore, with any data. */
  private recordRestore(uri: string): void {
    const values = Array.from({ length: this.run.uniqueNumber() }, (_, value) => value);
    const id = Number(parseNbdUri(uri).exportName.slice('id:'.length)) as VolumeId;
    this.run.model.addContent(
      id,
      ZEROS.map(() => values),
    );
  }

  /** Returns what the engine uses of an NBD client. */
  private attach(uri: string) {
    return this.call('attach', async () => {
      const { devices, services } = this.node.data;
      const device = await devices.afterBarrier(() => services.volumes.attach(volumeOf(parseNbdUri(uri).exportName)));
      const close = async () => {
        if (this.closers.delete(close) && !this.nodeLost.signal.aborted) await Promise.allSettled([device.close()]);
      };
      this.closeAtExit(close);
      const io = (kind: IoKind, offset: number, data: Uint8Array) =>
        this.call(kind === IO_READ ? 'disk read' : 'disk write', () => submit(device, kind, offset, data));
      return {
        sizeBytes: device.sizeBytes,
        async read(offset: number, length: number, into = Buffer.allocUnsafe(length)) {
          await io(IO_READ, offset, into.subarray(0, length));
          return into.subarray(0, length);
        },
        write: (offset: number, data: Uint8Array) => io(IO_WRITE, offset, new Uint8Array(data)),
        zero: (offset: number, length: number) => io(IO_ZERO, offset, new Uint8Array(length)),
        flush: () => io(IO_FLUSH, 0, EMPTY),
        extents: async (_offset: number, lengthBytes: number) => [{ lengthBytes, allocated: true }],
        // It fails only if the node is down.
        close: () => Promise.allSettled([this.call('detach', close)]),
      };
    });
  }
}
