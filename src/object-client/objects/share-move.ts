/** The requests with which `objects mv` carries shares and links within an account. The gateway decides. */
import type { Container, Headers } from '../container.ts';
import { describeExposures, type Exposure, findExposures, listSharedPaths, type Rename } from '../exposure.ts';
import { ignoreCodes, warningFor } from '../failures.ts';
import { expectStatus, GatewayError, headerOf, jsonOf, unexpectedResponse } from '../responses.ts';
import { cliOnly, phrase } from '../wording.ts';
import { moveTrash, Trash } from './trash.ts';

/** A request makes no progress while another client changes the shares of the bucket. */
const MAX_REQUESTS = 200;

export interface MoveOptions {
  /** The user has confirmed that hidden objects may gain readers. */
  readonly exposes?: boolean;
  /** `message` is worded for the CLI. `plainMessage` is given if `message` has a command or an `object:` path. */
  onNotice?(message: string, plainMessage?: string): void;
}

interface Path {
  readonly container: Container;
  readonly name: string;
}

export class ShareMove {
  /** For the move of each object. */
  readonly headers: Headers = { 'x-keep-access': 'true' };
  /** Whether `finish` has to follow. */
  hasBegun = false;
  private readonly from: Path;
  private readonly to: Path;
  private readonly options: MoveOptions;

  constructor(from: Path, to: Path, options: MoveOptions) {
    this.from = from;
    this.to = to;
    this.options = options;
  }

  /** Refuses before the first object moves what the gateway would refuse later. */
  async begin(renames: readonly Rename[], isFolder: boolean): Promise<void> {
    const { from, to, options } = this;
    const exposures = options.exposes ? [] : await findExposures(from.container, to.container, renames);
    this.refuse(
      exposures.filter(({ cause }) => cause === 'bucket'),
      'the ACL or the policy of the destination differs, which no share can prevent',
    );
    this.hasBegun = isFolder && (await this.perform('begin')) !== null;
    if (isFolder && !this.hasBegun) await this.beginWithoutShares(exposures);
    if (isFolder && from.container.name === to.container.name) await moveTrash(from.container, from.name, to.name);
    if (exposures.length === 0) return;
    const fact = 'What a share hid stays hidden at the destination';
    options.onNotice?.(`${fact}; see \`archipelago share ls\`.`, `${fact}.`);
  }

  /** Returns whether any share or link was left to move. */
  async finish(): Promise<boolean> {
    const paths = await this.perform('finish');
    if (!paths) return false;
    this.options.onNotice?.('The shares and links have moved along.');
    return true;
  }

  /** The retention belongs to the bucket, and the move may have created the destination unasked. */
  async reportLostTrash(): Promise<void> {
    const [source, target] = [this.from.container, this.to.container];
    if (source.name === target.name) return;
    const statusOf = ({ session, account, name: container }: Container) =>
      new Trash(session, { account, container, name: '', isFolder: true }).status();
    const report = async () => {
      if ((await statusOf(source)).retentionSeconds === null || (await statusOf(target)).versioning === 'on') return;
      const word = (from: string, to: string) => `Unlike ${from}, ${to} has no trash, so a deletion there is final.`;
      this.options.onNotice?.(word(source.describe(), target.describe()), word(`“${source.name}”`, `“${target.name}”`));
    };
    // Only an account admin sees the retention.
    const warning = await report().catch(ignoreCodes('forbidden')).catch(warningFor('the trash of the new bucket'));
    if (warning) this.options.onNotice?.(warning);
  }

  private async beginWithoutShares(exposures: readonly Exposure[]): Promise<void> {
    const { container, name } = this.from;
    const reason = 'only an account admin with an unrestricted key moves shares and links';
    this.refuse(exposures, reason);
    const paths = await listSharedPaths(container, name);
    if (paths?.some((path) => name === '' || `${path.name}/`.startsWith(`${name}/`)) !== false)
      this.options.onNotice?.(`No share or link has moved along: ${reason}.`);
  }

  private refuse(exposures: readonly Exposure[], reason: string): void {
    if (exposures.length === 0) return;
    const [problem, ...details] = describeExposures(this.from.container, this.to.container, exposures);
    throw new GatewayError('conflict', problem!, {
      details,
      gatewayCode: 'move-exposes',
      hint: [`nothing was moved: ${reason}`, cliOnly('pass --expose to move anyway')],
    });
  }

  /** Returns the number of changed paths, or null if this user cannot move shares. */
  private async perform(phase: 'begin' | 'finish'): Promise<number | null> {
    const { from, to } = this;
    const body = { bucket: to.container.name, from: from.name, to: to.name, expose: this.options.exposes };
    for (let [requests, total] = [0, 0]; requests < MAX_REQUESTS; requests++) {
      const response = await from.container.postMove(phase, body);
      if ([403, 404, 405].includes(response.status) && !this.hasBegun) return null;
      const path = headerOf(response, 'x-move-path');
      const subject = from.container.path(path === null ? from.name : decodeURI(path));
      const { done, paths } = (jsonOf(subject, expectStatus(subject, response, 200)) ?? {}) as Record<string, unknown>;
      if (typeof done !== 'boolean' || typeof paths !== 'number') throw unexpectedResponse(subject);
      total += paths;
      if (done) return total;
    }
    throw new GatewayError('conflict', phrase`${from.container.path()}: other clients keep changing its shares`, {
      hint: [cliOnly('run the command again')],
    });
  }
}
