/** Why a single sign-on fails, in words for the person. The page shows them unchanged. */
import { withCode } from '../../object-http/error-codes.ts';
import { type HttpResponse, text } from '../../object-http/exchange.ts';

const REFUSALS = {
  'sign-in-expired': [400, 'This sign-in has expired, or was started in another tab. Sign in again.'],
  'sign-in-denied': [403, 'The sign-in was canceled or denied.'],
  'not-linked': [403, 'You have no account here yet. To get one, send your administrator this ID:'],
  suspended: [403, 'Your access is suspended. Contact your administrator.'],
  recovering: [409, 'No account can be created until a recovery has finished. Try again later.'],
  // A load balancer may take 502 and 503 for a failure of the node.
  'provider-failed': [424, 'The sign-in service is not working. Try again, or contact your administrator.'],
  'rate-limited': [429, 'Too many people are signing in. Try again.'],
} as const;

export class SignInRefusal extends Error {
  readonly code: keyof typeof REFUSALS;
  /** The cause for a health finding, if the refusal shows a fault of the set-up or of the provider. */
  fault: string | null = null;
  /** The person, once the provider has authenticated one. */
  subject: string | undefined;

  /** `detail` is for the log, and is never sent. */
  constructor(code: keyof typeof REFUSALS, detail = '', cause?: unknown) {
    super(detail, { cause });
    this.code = code;
  }

  toResponse(): HttpResponse {
    const [status, message] = REFUSALS[this.code];
    return withCode(this.code, text(status, this.code === 'not-linked' ? `${message}\n${this.subject}` : message));
  }
}

export class ProviderFault extends SignInRefusal {
  constructor(detail: string, cause?: unknown) {
    super('provider-failed', detail, cause);
    this.fault = detail;
  }
}
