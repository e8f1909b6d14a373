/** Operates the web console as a user does: by the roles and labels of its elements. */
import type { Locator, Page } from 'playwright-core';

type Screen = 'Services' | 'Logs' | 'Requests' | 'Deploy' | 'Nodes' | 'Volumes';

export class ConsolePage {
  readonly page: Page;
  /** The errors that the browser's console has shown, also those of this page's terminals. */
  readonly errors: string[] = [];

  constructor(page: Page) {
    this.page = page;
    this.#watch(page);
    page.on('popup', (popup) => this.#watch(popup));
  }

  #watch(page: Page): void {
    page.on('pageerror', (error) => this.errors.push(String(error)));
    page.on('console', (message) => {
      if (message.type() === 'error')
        this.errors.push(`${message.text()} ${message.location().url}`);
    });
  }

  /** `Leader NAME`, `No leader` or `Disconnected`. */
  get clusterStatus(): Locator {
    return this.page.getByRole('status', { name: 'Cluster status' });
  }

  get problems(): Locator {
    return this.page.getByRole('region', { name: 'Problems' });
  }

  /** Of the deploy screen: the plan, and later the result. */
  get result(): Locator {
    return this.page.getByRole('region', { name: 'Plan and result' });
  }

  get logLines(): Locator {
    return this.page.getByRole('log', { name: 'Log lines' });
  }

  /** The row of a service, task, node or volume. */
  row(name: string): Locator {
    const has = this.page.getByRole('rowheader').getByText(name, { exact: true });
    return this.page.getByRole('row').filter({ has });
  }

  async logIn(address: string, token: string): Promise<void> {
    await this.page.goto(address);
    await this.page.getByLabel('API token').fill(token);
    await this.page.keyboard.press('Enter');
    await this.clusterStatus.waitFor();
  }

  async open(screen: Screen): Promise<void> {
    const screens = this.page.getByRole('navigation', { name: 'Screens' });
    await screens.getByRole('link', { name: screen }).click();
  }

  async openService(name: string): Promise<void> {
    await this.open('Services');
    await this.row(name).getByRole('link', { name, exact: true }).click();
    await this.page.getByRole('heading', { name, exact: true }).waitFor();
  }

  /** A tab of a service, such as `Labels`. */
  async openTab(name: string): Promise<void> {
    const tabs = this.page.getByRole('navigation', { name: 'Details' });
    await tabs.getByRole('link', { name: new RegExp(`^${name}`) }).click();
  }

  /** Presses an action's button, such as `Roll back` or `Drain worker-1`, and returns its dialog. */
  async ask(name: string): Promise<Locator> {
    await this.page.getByRole('button', { name, exact: true }).click();
    return this.page.getByRole('dialog');
  }

  /** Confirms an action once its dialog shows the warning, if any, and resolves when the manager has stored it. */
  async act(
    name: string,
    fields: Readonly<Record<string, string>> = {},
    warning?: RegExp,
  ): Promise<void> {
    const dialog = await this.ask(name);
    for (const [label, value] of Object.entries(fields)) await dialog.getByLabel(label).fill(value);
    if (warning !== undefined) await dialog.getByText(warning).waitFor();
    await dialog.getByRole('button').last().click();
    await this.page.getByText(new RegExp(`^${name}.*: the change is stored`)).waitFor();
    await dialog.waitFor({ state: 'detached' });
  }

  /** Cancels the deploy that the page shows, and resolves when that has ended. */
  async cancelDeploy(): Promise<void> {
    const dialog = await this.ask('Cancel the deploy');
    await dialog.getByRole('button', { name: 'Cancel the deploy' }).click();
    await this.page.getByText('Cancelled', { exact: true }).waitFor();
  }

  /** Pastes a Compose file, and returns the region that shows the plan and later the result. */
  async plan(stack: string, compose: string): Promise<Locator> {
    await this.open('Deploy');
    await this.page.getByLabel('Stack name').fill(stack);
    await this.page.getByLabel('Content of compose.yaml').fill(compose);
    await this.page.getByRole('button', { name: 'Show plan' }).click();
    return this.result;
  }

  /** Resolves with the outcome, such as `Deployed` or `Rolled back`, and the whole report. */
  async deploy(stack: string, compose: string): Promise<{ outcome: string; report: string }> {
    const region = await this.plan(stack, compose);
    await region.getByRole('button', { name: 'Deploy', exact: true }).click();
    const outcome = await region.locator('.outcome').innerText();
    return { outcome, report: await region.innerText() };
  }

  /** Opens the terminal of a task, such as `web.1`. Type with the returned page's keyboard. */
  async terminal(task: string): Promise<Page> {
    const [popup] = await Promise.all([
      this.page.waitForEvent('popup'),
      this.page.getByRole('link', { name: `Terminal in ${task}`, exact: true }).click(),
    ]);
    await popup.getByText('Connected', { exact: true }).waitFor();
    return popup;
  }
}
