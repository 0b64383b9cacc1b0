/**
 * The join protocol: the invitation token, and the two requests that a non-member peer may send.
 *
 * A token is the base64url of one version byte, JSON, and the CRC-32 of both. This file describes version 1.
 */
import { z } from 'zod';
import { ArchipelagoError, concatBytes, crc32 } from '../base/index.ts';
import { memberSchema, nodeName, storeSchema, tcpAddress } from '../daemon/config.ts';

const TOKEN_VERSION = 1;
const CRC_BYTES = 4;
const MAX_TOKEN_CHARACTERS = 64 * 1024;

const tokenSchema = z.strictObject({
  cluster: z.string(),
  invitation: z.string(),
  secret: z.string(),
  /** ISO 8601. */
  expiresAt: z.string(),
  /** The store as the inviting node configures it. Another host may reach it at another path. */
  store: storeSchema,
  /** The boot id of the only host that may use the store. Absent if other hosts may. */
  host: z.string().optional(),
  /** The members to contact, in this order. */
  members: z.array(z.strictObject({ name: z.string(), peerId: z.string(), addresses: z.array(z.string()) })).min(1),
});

export type JoinToken = z.output<typeof tokenSchema>;

export function encodeToken(token: JoinToken): string {
  const body = concatBytes([Uint8Array.of(TOKEN_VERSION), Buffer.from(JSON.stringify(token))]);
  const checksum = Buffer.alloc(CRC_BYTES);
  checksum.writeUInt32BE(crc32(body));
  return Buffer.concat([body, checksum]).toString('base64url');
}

/** Throws `invalid-argument` for a malformed or truncated token, and `unsupported-version` for a newer one. */
export function decodeToken(text: string): JoinToken {
  const damaged = (cause?: unknown) =>
    new ArchipelagoError('invalid-argument', 'the token is damaged or truncated', {
      cause,
      hint: 'copy the whole token that `cluster invite` printed',
    });
  // Mail wraps long lines, and quotes them with '>'.
  const trimmed = text.replace(/[\s>]/g, '');
  if (trimmed.length > MAX_TOKEN_CHARACTERS || !/^[A-Za-z0-9_-]+$/.test(trimmed)) throw damaged();
  const bytes = Buffer.from(trimmed, 'base64url');
  if (bytes.byteLength <= 1 + CRC_BYTES) throw damaged();
  const body = bytes.subarray(0, -CRC_BYTES);
  if (crc32(body) !== bytes.readUInt32BE(body.byteLength)) throw damaged();
  if (body[0] !== TOKEN_VERSION) {
    const hint = 'install the same version as the cluster on this host';
    throw new ArchipelagoError(
      'unsupported-version',
      `the token has version ${body[0]}, but this program supports ${TOKEN_VERSION}`,
      { hint },
    );
  }
  return parseJson(tokenSchema, body.subarray(1), damaged);
}

const peerRequestSchema = z.discriminatedUnion('ask', [
  /** Queries whether the sender is still a member, and which nodes vote. */
  z.strictObject({ ask: z.literal('standing'), cluster: z.string() }),
  z.strictObject({
    ask: z.literal('join'),
    cluster: z.string(),
    invitation: z.string(),
    secret: z.string(),
    name: nodeName,
    control: tcpAddress,
    data: tcpAddress,
    /** The program's version. */
    version: z.string(),
  }),
]);

export type PeerRequest = z.output<typeof peerRequestSchema>;
export type JoinRequest = Extract<PeerRequest, { ask: 'join' }>;

const voterSchema = z.object({
  name: z.string(),
  peerId: z.string(),
  controlAddresses: z.array(z.string()).readonly(),
});

const standingSchema = z.object({
  removed: z.boolean(),
  /** The voters in the responder's view. Absent for a non-member. */
  voters: z.array(voterSchema).optional(),
});

const joinedSchema = z.object({
  /** All members, including the new one. */
  members: z.array(memberSchema),
  /** The `raft` and `lease` tables of node.toml, which must be the same on all nodes. */
  raft: z.record(z.string(), z.number()),
  lease: z.record(z.string(), z.number()),
  /** The cluster seals the files of its nodes, so the new one must do so before it receives the registry. */
  sealed: z.literal(true).exactOptional(),
});

export type Standing = z.output<typeof standingSchema>;
export type JoinResponse = z.output<typeof joinedSchema>;

/** Sends a request to a member, and resolves to its response. */
export type SendRequest = (request: Uint8Array) => Promise<Uint8Array>;

export async function queryStanding(send: SendRequest, cluster: string): Promise<Standing> {
  return parseJson(
    standingSchema,
    await send(encodeJson({ ask: 'standing', cluster } satisfies PeerRequest)),
    badResponse,
  );
}

export async function sendJoinRequest(send: SendRequest, request: JoinRequest): Promise<JoinResponse> {
  return parseJson(joinedSchema, await send(encodeJson(request)), badResponse);
}

/** Throws `invalid-argument`. */
export function decodePeerRequest(bytes: Uint8Array): PeerRequest {
  return parseJson(peerRequestSchema, bytes, (cause) => {
    const hint = 'run the same version on all nodes';
    return new ArchipelagoError('invalid-argument', 'the request of the non-member peer cannot be parsed', {
      cause,
      hint,
    });
  });
}

export function encodeJson(value: object): Uint8Array {
  return Buffer.from(JSON.stringify(value));
}

function badResponse(cause: unknown): ArchipelagoError {
  return new ArchipelagoError('unsupported-version', "the member's response cannot be parsed", {
    cause,
    hint: 'run the same version on all nodes',
  });
}

function parseJson<Value>(
  schema: z.ZodType<Value>,
  bytes: Uint8Array,
  failure: (cause: unknown) => ArchipelagoError,
): Value {
  let value: unknown;
  try {
    value = JSON.parse(Buffer.from(bytes).toString());
  } catch (error) {
    throw failure(error);
  }
  const result = schema.safeParse(value);
  if (!result.success) throw failure(result.error);
  return result.data;
}
