/** The requests of uploads. Unlike `fetch`, XMLHttpRequest shows whether a body is slow or has stalled. */
import type { Response } from '../../../../object-client/protocol.ts';
import { setTimer } from '../../../web/clock.ts';
import { urlOf } from '../http.ts';
import type { UploadRequest } from './transfer.ts';

const IDLE_TIMEOUT_MS = 120_000;
/** The server reads the 4 MiB of each hash, and browsers hide its interim responses. This allows for 10 MiB/s. */
const MS_PER_HASHMAP_BYTE = 6;
/** A browser would add its own values to a conditional PUT, which the server cannot tell from the object's metadata. */
const NO_CACHE_HEADERS = { 'cache-control': '', pragma: 'none' };

/** See `UploadTools.send`. */
export function sendOnce(request: UploadRequest, token: string, signal: AbortSignal): Promise<Response | null> {
  const { method, body = null, onProgress } = request;
  const { prefer: _prefer, ...headers } = request.headers ?? {};
  const xhr = new XMLHttpRequest();
  xhr.open(method, urlOf(request));
  xhr.responseType = 'arraybuffer';
  const all = { ...(method === 'PUT' && NO_CACHE_HEADERS), ...headers, 'x-auth-token': token };
  for (const [name, value] of Object.entries(all)) xhr.setRequestHeader(name, value);
  const abort = () => xhr.abort();
  const timeoutMs = IDLE_TIMEOUT_MS + (body instanceof Uint8Array ? body.length * MS_PER_HASHMAP_BYTE : 0);
  let cancelTimer = setTimer(timeoutMs, abort);
  const restartTimer = () => {
    cancelTimer();
    cancelTimer = setTimer(timeoutMs, abort);
  };
  xhr.onprogress = restartTimer;
  xhr.upload.onprogress = ({ loaded, total }) => {
    restartTimer();
    if (total > 0) onProgress?.(loaded / total);
  };
  if (method !== 'PUT') signal.addEventListener('abort', abort);
  return new Promise((resolve) => {
    xhr.onloadend = () => {
      cancelTimer();
      signal.removeEventListener('abort', abort);
      resolve(xhr.status === 0 ? null : responseOf(xhr));
    };
    xhr.send(body as XMLHttpRequestBodyInit | null);
  });
}

function responseOf(xhr: XMLHttpRequest): Response {
  const names = xhr.getAllResponseHeaders().match(/^[^:\r\n]+/gm) ?? [];
  const headers = Object.fromEntries(names.map((name) => [name.toLowerCase(), xhr.getResponseHeader(name)!]));
  return { status: xhr.status, headers, body: new Uint8Array(xhr.response ?? 0) };
}
