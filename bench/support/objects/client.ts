/** A Swift API client that sends concurrent requests over keep-alive connections. */
import { Agent, request } from 'node:http';
import { sleep } from '../../../chaos/process/wait.ts';

export interface Answer {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  readonly body: Buffer;
}

export class ObjectClient {
  private readonly agent: Agent;
  private storage = '';
  private token = '';

  /** It uses the connections of `sibling`, if there is one. */
  constructor(connections: number, sibling?: ObjectClient) {
    this.agent = sibling?.agent ?? new Agent({ keepAlive: true, maxSockets: connections });
  }

  async signIn(authUrl: string, user: string, key: string): Promise<void> {
    const { headers, status } = await this.send('GET', authUrl, { 'x-auth-user': user, 'x-auth-key': key });
    if (status >= 300) throw new Error(`signing in at ${authUrl} was answered with ${status}`);
    this.storage = String(headers['x-storage-url']);
    this.token = String(headers['x-auth-token']);
  }

  /** Like `signIn`, for a server that may still be starting. */
  async signInWhenUp(authUrl: string, user: string, key: string): Promise<void> {
    for (let tries = 100; ; tries--) {
      try {
        return await this.signIn(authUrl, user, key);
      } catch (error) {
        if (tries === 0) throw error;
        await sleep(200);
      }
    }
  }

  /** Throws unless the status is a success. */
  async ask(
    method: string,
    path: string,
    body: Uint8Array | null = null,
    more: Record<string, string> = {},
  ): Promise<Answer> {
    const headers = {
      ...more,
      'x-auth-token': this.token,
      ...(body !== null && { 'content-length': String(body.byteLength) }),
    };
    const answer = await this.send(method, `${this.storage}/${path}`, headers, body);
    if (answer.status >= 300) throw new Error(`${method} ${path} was answered with ${answer.status}: ${answer.body}`);
    return answer;
  }

  /** Like a GET with `ask`, but discards the body, whose assembly would cost more than a server's work. */
  async download(path: string): Promise<void> {
    const { status } = await this.send('GET', `${this.storage}/${path}`, { 'x-auth-token': this.token }, null, false);
    if (status >= 300) throw new Error(`GET ${path} was answered with ${status}`);
  }

  private send(
    method: string,
    url: string,
    headers: Record<string, string>,
    body: Uint8Array | null = null,
    keepsBody = true,
  ): Promise<Answer> {
    return new Promise((resolve, reject) => {
      const sent = request(url, { method, headers, agent: this.agent }, (response) => {
        const pieces: Buffer[] = [];
        response.on('data', (piece: Buffer) => keepsBody && pieces.push(piece));
        response.on('error', reject);
        response.on('end', () =>
          resolve({ status: response.statusCode ?? 0, headers: response.headers, body: Buffer.concat(pieces) }),
        );
      });
      sent.on('error', reject);
      sent.end(body ?? undefined);
    });
  }

  close(): void {
    this.agent.destroy();
  }
}
