/** The refusal of a request at a limit that its own account has reached. */
import { ArchipelagoError } from '../base/index.ts';

/** Marks the error between processes. A new error code would end the retries of older gateways. */
const HINT = 'try again, with fewer requests at a time';

/** The account has caused this failure itself, so it is no fault of the gateway and no sign of an outage. */
export class AccountOverload extends ArchipelagoError {
  constructor(message: string, hint = HINT) {
    super('unavailable', message, { hint });
  }

  /** Restores the class of an error that the index owner has sent. Returns any other error unchanged. */
  static restore(error: unknown): unknown {
    return error instanceof ArchipelagoError && error.hint === HINT ? new AccountOverload(error.message) : error;
  }
}
