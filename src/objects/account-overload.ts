/** The refusal of a request at a limit that its own account has reached. */
import { ArchipelagoError } from '../base/index.ts';

/** The account has caused this failure itself, so it is no fault of the gateway and no sign of an outage. */
export class AccountOverload extends ArchipelagoError {
  constructor(message: string, hint = 'try again, with fewer requests at a time') {
    // Gateways retry this code.
    super('unavailable', message, { hint, reason: 'account-overload' });
  }
}
