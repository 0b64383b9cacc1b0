/** What an authenticated peer can send on a link. Every outstanding request must end, at the latest with the link. */
import assert from 'node:assert/strict';
import { type ArchipelagoError, EMPTY, type Generation, nextTurn, silentLog, viewOf } from '../../../src/base/index.ts';
import { NODE_CODEC } from '../../../src/cluster/node-codec.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { readWriter, type Term, type WriterRecord, writerBytes, writeWriter } from '../../../src/mapper/core/writer.ts';
import * as frame from '../../../src/net/frame.ts';
import type { Handler, Link } from '../../../src/net/index.ts';
import { fromJson, LinkCalls, method } from '../../../src/rpc/index.ts';
import { IO_FLUSH, IO_READ, IO_WRITE, IO_ZERO, type IoKind, VolumeIo } from '../../../src/volume/device.ts';
import { RemoteVolume, type RemoteVolumeOptions } from '../../../src/volume/forwarding/remote-volume.ts';
import { type CompletedChanges, DedupWindows, SentSequences } from '../../../src/volume/forwarding/sequences.ts';
import { SessionServer } from '../../../src/volume/forwarding/session-server.ts';
import * as wire from '../../../src/volume/forwarding/wire.ts';
import type { ServedVolume } from '../../../src/volume/serving/served-volume.ts';
import type { Volume } from '../../../src/volume/volume.ts';
import type { KnownClients } from '../../../src/volume/writers/client.ts';
import { WRITER_ACTIONS, WriterGate } from '../../../src/volume/writers/gate.ts';
import { NO_CLIENT } from '../../../src/volume/writers/rule.ts';
import type { Mutator } from '../mutator.ts';
import { checkStream, codeOf, type Effects } from '../oracle.ts';
import { checkExtents, recordingDevice } from './device.ts';
import { encodeFrame, encodeStream, handshakeFrames, openLink } from './memory-link.ts';

const RARELY = 0.04;
const ERROR = { code: 'no-space', message: '"full"', hint: '' };
const DATA = Buffer.from('the data of an I/O');

export function fuzzControlLink(mutator: Mutator): Promise<void> {
  const json = (value: unknown) => Buffer.from(mutator.json(value, 0.2));
  const frames = [
    ...handshakeFrames(mutator, 0.2),
    encodeFrame({ kind: frame.KIND_MESSAGE, type: 1 }, EMPTY, DATA),
    encodeFrame({ kind: frame.KIND_REQUEST, requestId: 1 }, EMPTY, json({ method: 'ping', parameters: { id: 1 } })),
    encodeFrame({ kind: frame.KIND_REPLY, requestId: 1 }, EMPTY, json({ id: 1 })),
    encodeFrame({ kind: frame.KIND_FAILURE, requestId: 2 }, json(ERROR)),
    encodeFrame({ kind: mutator.pick([frame.KIND_KEEP_ALIVE, frame.KIND_CLOSE, frame.KIND_STAY]) }),
  ];
  return checkStream(mutator, encodeStream(mutator, mutator.list(frames, 0.2), 0.07), async (pieces, effects) => {
    const { record, refuse } = effects;
    const calls = new LinkCalls(NODE_CODEC, { ping: method({ timeoutMs: 1 }) }, { ping: () => record() }, systemClock);
    const handler: Handler = {
      message: (_link, ...message) => record(...message),
      request: (_link, _type, _metadata, payload, responder) => calls.serve(payload, responder),
    };
    const responses: Promise<void>[] = [];
    const end = openLink(handler, effects, (link) => {
      while (responses.length < 2 && link.canRequest(0, 4096)) {
        const response = link.call(NODE_CODEC.frameType, EMPTY, null, { timeoutMs: 1, replyBytes: 4096 });
        responses.push(response.then(({ payload }) => typeof fromJson(payload), codeOf).then(record, refuse));
      }
    });
    pieces.forEach(end.receive);
    await nextTurn();
    end.close();
    await Promise.all(responses);
  });
}

export function fuzzDataLink(mutator: Mutator): Promise<void> {
  return mutator.chance(0.6) ? fuzzOwner(mutator) : fuzzForwarder(mutator);
}

const SESSION = { volume: 1, epoch: 1, session: 1, clients: 1, origin: 1 };
const WRITER: WriterRecord = { term: { epoch: 1, count: 2 }, client: 77, node: 'a' };

function fuzzOwner(mutator: Mutator): Promise<void> {
  const request = <Message extends object>(
    type: number,
    codec: { encode(message: Message): Uint8Array },
    message: Message,
    payload = EMPTY,
  ) => {
    const fields = Object.entries(message).map(([name, value]) => [
      name,
      typeof value === 'number' ? mutator.number(value, RARELY) : value,
    ]);
    const metadata = mutator.bytes(codec.encode(Object.fromEntries(fields)), 0.1);
    return encodeFrame({ kind: frame.KIND_REQUEST, type }, metadata, mutator.bytes(payload, 0.1));
  };
  const range = { session: 1, offset: 512, length: DATA.length };
  const generation = 7 as Generation;
  const attempt = { volume: 1, epoch: 2, attempt: 1, idCount: 0 };
  const names = wire.encodeObjectNames([{ generation, index: 3 }]);
  const ios = mutator.several(3, (place) => {
    const kind = mutator.pick([IO_READ, IO_WRITE, IO_FLUSH, IO_ZERO]);
    const io = { ...range, kind, fua: false, sequence: place, behind: 0, isDiscard: place % 2 === 0 };
    const client = mutator.pick([NO_CLIENT, WRITER.client, WRITER.client, WRITER.client + 1]);
    return request(wire.IO, wire.ioCodec, { ...io, client }, kind === IO_WRITE ? DATA : EMPTY);
  });
  const other = mutator.pick([
    () => request(mutator.pick([wire.ATTACH, wire.CLIENTS, wire.DETACH]), wire.attachCodec, SESSION),
    () => request(wire.FIRST_WRITE, wire.firstWriteCodec, { session: 1, livenessEpoch: 1, attachedEpoch: 1 }),
    () => request(wire.TOKENS, wire.tokensCodec, { session: 1, requests: 1, bytes: 4096 }),
    () => {
      const query = { ...range, maxExtents: 8, generation, sequence: 1, checksum: 1, blocks: 1 };
      return request(mutator.pick([wire.EXTENTS, wire.CHANGED_EXTENTS]), wire.changedExtentsCodec, query);
    },
    () => request(wire.PRESENCE, wire.presenceCodec, { volume: 1, client: WRITER.client }),
    () => {
      const action = mutator.pick(WRITER_ACTIONS);
      const encode = ({ id, ...ticket }: Term & { id: number }) => wire.encodeWriterRequest(1, { action, id, ticket });
      return request(wire.WRITER, { encode }, { id: WRITER.client + mutator.below(2), ...WRITER.term });
    },
    () => request(wire.PREPARE, wire.prepareCodec, attempt, names),
    () => {
      const answered = mutator.bytes(wire.encodeCompleted([{ node: 'a', origin: 1, oldest: 4, sequences: [5] }]), 0.5);
      return request(
        wire.HAND_OVER,
        wire.handOverCodec,
        { ...attempt, nextPageSequence: 1, answered, placed: false, isGateOpen: false },
        names,
      );
    },
  ])();
  const attach = encodeFrame({ kind: frame.KIND_REQUEST, type: wire.ATTACH }, wire.attachCodec.encode(SESSION));
  const opening = encodeStream(mutator, [...handshakeFrames(mutator, 0), attach], 0);
  return checkStream(
    mutator,
    encodeStream(mutator, mutator.list([...ios, other], 0.2), RARELY),
    async (pieces, effects) => {
      const volume = ownedVolume(effects);
      const clients = { isProtected: (_id: unknown, client: number) => client === WRITER.client } as KnownClients;
      const end = openLink(
        new SessionServer({ volumeById: () => volume, clients }, silentLog),
        effects,
        () => undefined,
      );
      end.receive(opening);
      await nextTurn();
      pieces.forEach(end.receive);
      await nextTurn();
      end.close();
      effects.record(wire.encodeCompleted(volume.ownership!.completed.toHandOver()));
    },
  );
}

function ownedVolume(effects: Effects): Volume {
  const served = {
    ...recordingDevice(effects),
    admits: true,
    epoch: 1,
    isChanging: false,
    map: { writer: WRITER },
    respondEmpty: (io: VolumeIo) => io.done(null),
    recordWriter: async (writer: WriterRecord) => {
      // What a peer has sent becomes part of the volume's log.
      const view = viewOf(new Uint8Array(writerBytes(writer)));
      assert.deepEqual(readWriter(view, 0, writeWriter(view, 0, writer)), writer);
      effects.record(writer);
    },
  };
  const gate = new WriterGate(served as unknown as ServedVolume, { allowsManyWriters: false }, true);
  return {
    served,
    record: { id: 1 },
    ownership: { epoch: 1, completed: new DedupWindows(), gate },
    serveGate: gate.serve.bind(gate),
    own: async () => served,
    followWriter: { wrote: () => undefined },
    grantTokens: () => ({ requests: 1, bytes: 1, waitMs: 0 }),
    preparations: { prepare: async () => true },
    receiveHandOver: (_attempt: unknown, names: unknown, { completed }: { completed: CompletedChanges[] }) =>
      effects.record(names, wire.encodeCompleted(new DedupWindows(completed).toHandOver())),
  } as unknown as Volume;
}

class ClientIo extends VolumeIo {
  readonly result = Promise.withResolvers<unknown>();

  constructor(kind: IoKind, data: Uint8Array) {
    super();
    Object.assign(this, { kind, data, length: data.length });
  }

  override done(error: ArchipelagoError | null): void {
    this.result.resolve(error === null ? this.data : codeOf(error));
  }
}

function fuzzForwarder(mutator: Mutator): Promise<void> {
  const reply = (requestId: number, type: number, metadata: Uint8Array, payload: Uint8Array) =>
    encodeFrame(
      { kind: frame.KIND_REPLY, requestId, type },
      mutator.bytes(metadata, 0.15),
      mutator.bytes(payload, 0.15),
    );
  const position = { epoch: 1, flushes: 3 };
  const state = { writer: WRITER, isExempt: false, isChanging: true, position, markingFlush: 2 };
  const replies = [
    reply(2, wire.DONE, EMPTY, DATA),
    reply(3, mutator.pick([wire.DONE, wire.MOVED, wire.FAILED, wire.UNCLAIMED]), wire.errorCodec.encode(ERROR), EMPTY),
    reply(4, wire.DONE, EMPTY, wire.encodeExtents([true, false].map((allocated) => ({ lengthBytes: 512, allocated })))),
    reply(5, wire.DONE, wire.grantCodec.encode({ requests: 1, bytes: 512, waitMs: 1 }), EMPTY),
    reply(6, mutator.pick([wire.DONE, wire.DONE, wire.MOVED, wire.FAILED]), wire.encodeWriterState(state), EMPTY),
  ];
  const opening = encodeStream(mutator, handshakeFrames(mutator, 0), 0);
  const attached = encodeStream(mutator, [encodeFrame({ kind: frame.KIND_REPLY, requestId: 1 })], 0);
  return checkStream(mutator, encodeStream(mutator, mutator.list(replies, 0.2), RARELY), async (pieces, effects) => {
    const up = Promise.withResolvers<Link>();
    const end = openLink(new SessionServer({ volumeById: () => null }, silentLog), effects, up.resolve);
    end.receive(opening);
    const ended = (returned: ClientIo[]) => returned.map(({ result }) => result.resolve('returned'));
    const options = { ...SESSION, node: 'peer', link: await up.promise, sequences: new SentSequences(1), ended };
    const remote = new RemoteVolume(options as unknown as RemoteVolumeOptions);
    await Promise.all([remote.open(), nextTurn().then(() => end.receive(attached))]);
    // The content of the read's buffer differs between the two runs, which exposes bytes that no reply has filled.
    const ios = [
      new ClientIo(IO_READ, Buffer.alloc(DATA.length, pieces.length)),
      new ClientIo(IO_WRITE, Buffer.from(DATA)),
    ];
    for (const io of ios) remote.submit(io);
    const results = Promise.all([
      ...ios.map(({ result }) => result.promise),
      remote.extents(0, 1024, 8).then((extents) => checkExtents(extents, 1024), effects.refuse),
      remote.requestTokens({ requests: 1, bytes: 512 }),
      remote.askGate({ action: 'ticket', id: 1, ticket: null }).catch(codeOf),
    ]);
    pieces.forEach(end.receive);
    end.close();
    effects.record(await results);
    assert.deepEqual(ios[1]!.data, DATA);
  });
}
