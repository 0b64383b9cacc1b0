/** Writes a response of server-sent events. */
import { once } from 'node:events';
import type { FastifyReply, FastifyRequest } from 'fastify';
import type { MessageSource, StreamMessage } from '../../api/events.ts';
import { escapeJsonControls, type Log } from '../../base/index.ts';

const HEADERS = {
  'content-type': 'text/event-stream; charset=utf-8',
  'cache-control': 'no-store',
  // Makes nginx forward each message at once.
  'x-accel-buffering': 'no',
};
/** The first bytes, which also set the delay before an `EventSource` reconnects. */
const GREETING = ': archipelago events\nretry: 1000\n\n';
const KEEP_ALIVE = ': keep-alive\n\n';

/** The header replaces `after`, because an `EventSource` reconnects to its first URL. */
export function withLastEventId({ params, query, body, headers }: FastifyRequest) {
  const after = headers['last-event-id'];
  return { params, body, query: after ? { ...(query as object), after } : query };
}

/** `closed` aborts when the connection closes. */
export async function sendEvents(source: MessageSource, reply: FastifyReply, closed: AbortSignal, log: Log) {
  const { raw: response } = reply.headers(HEADERS).hijack();
  response.writeHead(200, reply.getHeaders() as Record<string, string>);
  // The response to HEAD has no body, so its headers would never be sent.
  if (reply.request.method === 'HEAD') return void response.end();
  let greeting = GREETING;
  try {
    await source(async (messages) => {
      const text = greeting + messages.map(encode).join('');
      greeting = '';
      if (!response.write(text || KEEP_ALIVE)) await once(response, 'drain', { signal: closed });
    });
    response.end();
  } catch (error) {
    if (!closed.aborted) log.warn({ error: String(error), requestId: reply.request.id }, 'closed an event stream');
    response.destroy();
  }
}

function encode({ name, id, data }: StreamMessage): string {
  return [
    id === undefined ? '' : `id: ${id}\n`,
    name === undefined ? '' : `event: ${name}\n`,
    // Some clients split lines at U+2028, and `curl` prints to a terminal.
    data === undefined ? '' : `data: ${escapeJsonControls(JSON.stringify(data))}\n`,
    '\n',
  ].join('');
}
