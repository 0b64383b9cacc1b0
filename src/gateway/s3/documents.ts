/** Request bodies that are read into memory, such as XML and policies. */
import { hash } from 'node:crypto';
import { ArchipelagoError } from '../../base/index.ts';
import { S3Error } from './errors.ts';
import { headerOf, type S3Request } from './request.ts';

/** Refuses a longer body before reading it, if its length is declared. Verifies `Content-MD5`. */
export async function readDocument(request: S3Request, maxBytes: number): Promise<Buffer> {
  const tooLong = () => new S3Error('MaxMessageLengthExceeded', `The body must not exceed ${maxBytes} bytes.`);
  const md5 = declaredMd5(request);
  if ((request.body.length ?? 0) > maxBytes) throw tooLong();
  return withDocumentMemory(request, maxBytes, async () => {
    const chunks: Uint8Array[] = [];
    let bytes = 0;
    for await (const chunk of request.body.chunks) {
      bytes += chunk.byteLength;
      if (bytes > maxBytes) throw tooLong();
      chunks.push(chunk);
    }
    await request.core.scheduler?.turns.next(senderOf(request));
    const document = Buffer.concat(chunks);
    if (md5 !== undefined && md5 !== hash('md5', document)) throw new S3Error('BadDigest');
    return document;
  });
}

/** The account that is charged for a document. All anonymous clients together have one share. */
export const senderOf = ({ identity }: Pick<S3Request, 'identity'>): string => identity?.account ?? '/';

/** Counts the request's document as being in memory during `work`. */
export async function withDocumentMemory<Result>(
  { core, identity, body }: S3Request,
  maxBytes: number,
  work: () => Promise<Result>,
): Promise<Result> {
  let release: () => void;
  try {
    release = core.data.manifests.reserve(senderOf({ identity }), body.length ?? maxBytes);
  } catch (error) {
    if (!(error instanceof ArchipelagoError)) throw error;
    throw new S3Error('SlowDown', 'Too many requests with large documents are in flight. Send the request again.');
  }
  return work().finally(release);
}

/** Whether the request changes something and has a body, although its operation reads none. */
export function hasIgnoredBody({ method, headers, query, body }: S3Request): boolean {
  if (method !== 'DELETE' && !(method === 'POST' && query.has('uploads'))) return false;
  return Boolean(body.length) || headers['transfer-encoding'] !== undefined;
}

/** Returns `Content-MD5` in hex. */
export function declaredMd5(request: Pick<S3Request, 'headers'>): string | undefined {
  const value = headerOf(request, 'content-md5');
  if (value === undefined) return undefined;
  if (!/^[A-Za-z0-9+/]{22}==$/.test(value)) throw new S3Error('InvalidDigest');
  return Buffer.from(value, 'base64').toString('hex');
}
