/**
 * Single S3 requests for tests that inject faults. An SDK would retry them, and hide which attempts have an unknown
 * outcome. Names must not need escaping.
 */
import { createHmac, hash } from 'node:crypto';
import type { FileRequest, ObjectResponse, Sent } from './file-service.ts';

export interface S3Keys {
  readonly accessKey: string;
  readonly secretKey: string;
}

/** Repeats a request until it gets one of the expected statuses. */
export type Request = (
  method: string,
  path: string,
  more: Sent,
  expected: readonly number[],
) => Promise<ObjectResponse>;

/** The least size of each part but the last. */
export const MIN_PART_BYTES = 5 << 20;

/** Returns the headers of the request with a signature of version 4. */
export function signedHeaders(
  keys: S3Keys,
  url: URL,
  { method, body, headers }: Omit<FileRequest, 'timeoutMs'>,
  wallMs = Date.now(),
): Record<string, string> {
  const time = new Date(wallMs).toISOString().replace(/[-:]|\.\d+/g, '');
  const scope = [time.slice(0, 8), 'us-east-1', 's3', 'aws4_request'];
  const payload = hash('sha256', body ?? '');
  const sent = { ...headers, 'x-amz-content-sha256': payload, 'x-amz-date': time };
  const byName = ([a]: [string, string], [b]: [string, string]) => (a < b ? -1 : 1);
  const signed = Object.entries({ ...sent, host: url.host }).sort(byName);
  const names = signed.map(([name]) => name).join(';');
  const query = [...url.searchParams].sort(byName).map((pair) => pair.map(encodeURIComponent).join('='));
  const lines = [method, url.pathname, query.join('&'), ...signed.map((pair) => pair.join(':')), '', names, payload];
  const text = ['AWS4-HMAC-SHA256', time, scope.join('/'), hash('sha256', lines.join('\n'))].join('\n');
  const signature = [...scope, text]
    .reduce((key, part) => createHmac('sha256', key).update(part).digest(), Buffer.from(`AWS4${keys.secretKey}`))
    .toString('hex');
  const credential = [keys.accessKey, ...scope].join('/');
  const authorization = `AWS4-HMAC-SHA256 Credential=${credential}, SignedHeaders=${names}, Signature=${signature}`;
  return { ...sent, authorization };
}

/** Returns the content of all elements with this name, without the quotes of ETags. */
export function elementsOf(xml: Buffer | string, name: string): string[] {
  return String(xml)
    .split(`<${name}>`)
    .slice(1)
    .map((rest) => rest.slice(0, rest.indexOf(`</${name}>`)).replace(/"|&quot;|&#34;/g, ''));
}

export const md5 = (bytes: Uint8Array): string => hash('md5', bytes);

export const multipartEtag = (parts: readonly Buffer[]): string =>
  `${hash('md5', Buffer.concat(parts.map((part) => hash('md5', part, 'buffer'))))}-${parts.length}`;

/** The body of a CompleteMultipartUpload for the parts `first` and up. */
export function completion(etags: readonly string[], first = 1): Buffer {
  const listed = etags.map(
    (etag, place) => `<Part><PartNumber>${first + place}</PartNumber><ETag>"${etag}"</ETag></Part>`,
  );
  return Buffer.from(`<CompleteMultipartUpload>${listed.join('')}</CompleteMultipartUpload>`);
}

/** The body and the headers of a DeleteObjects. */
export function multiDelete(targets: readonly { readonly name: string; readonly version?: string }[]) {
  const listed = targets.map(
    ({ name, version }) => `<Object><Key>${name}</Key>${version ? `<VersionId>${version}</VersionId>` : ''}</Object>`,
  );
  const body = Buffer.from(`<Delete>${listed.join('')}</Delete>`);
  return { body, headers: { 'content-md5': hash('md5', body, 'base64') }, isS3: true };
}

/** Begins a multipart upload, and returns its path. */
export async function beginUpload(request: Request, path: string): Promise<string> {
  const { body } = await request('POST', `${path}?uploads`, { isS3: true }, [200]);
  return `${path}?uploadId=${encodeURIComponent(elementsOf(body, 'UploadId')[0]!)}`;
}

/** Begins a multipart upload with these parts, and returns its path. */
export async function uploadParts(request: Request, path: string, parts: readonly Buffer[]): Promise<string> {
  const upload = await beginUpload(request, path);
  for (const [place, body] of parts.entries())
    await request('PUT', `${upload}&partNumber=${place + 1}`, { body, isS3: true }, [200]);
  return upload;
}
