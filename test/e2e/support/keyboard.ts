/** Operates a page with real key presses only: no click, and no focus or value that a script sets. */
import type { Locator, Page } from 'playwright-core';

const MAX_TAB_STOPS = 150;

export class Keyboard {
  private readonly page: Page;

  constructor(page: Page) {
    this.page = page;
  }

  /** Presses Tab until the control has the focus. */
  async reach(control: Locator): Promise<void> {
    await control.waitFor();
    const focused = control.and(this.page.locator(':focus'));
    for (let stops = 0; (await focused.count()) === 0; stops++) {
      if (stops === MAX_TAB_STOPS) throw new Error(`the Tab key does not reach ${control}`);
      await this.page.keyboard.press('Tab');
    }
  }

  async press(control: Locator, key = 'Enter'): Promise<void> {
    await this.reach(control);
    await this.page.keyboard.press(key);
  }

  /** Replaces the text of a field. */
  async type(field: Locator, text: string): Promise<void> {
    await this.press(field, 'Control+A');
    await this.page.keyboard.type(text);
  }
}
