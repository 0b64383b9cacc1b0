/**
 * Fails the job of a control process of version 0.4.0, whose files an upgrade has replaced. The jobs of this version
 * need methods and configuration keys that such a parent lacks. The messages have the format of that version.
 */
import type { ErrorBody } from '../../base/index.ts';
import { VERSION } from '../../daemon/version.ts';

interface OutdatedRequest {
  readonly id: number;
  readonly parameters: { readonly config?: { name: string }; readonly node?: { name: string } };
}

export function refuseOutdatedParent(): void {
  process.once('message', ({ id, parameters: { config, node = config } }: OutdatedRequest) => {
    // The remedy is part of the message, because some reports of failed background work omit the hint.
    const message = `node ${node?.name} runs version 0.4.0, but version ${VERSION} is installed; restart the node`;
    const error: ErrorBody = { code: 'unsupported-version', message, hint: null };
    process.send?.({ kind: 'answer', id, error });
  });
  process.once('disconnect', () => process.exit());
}
