# Copy this file to .github/workflows/deploy.yml. docs/guides/ci.md lists the variables and secrets that it needs.
name: Deploy

on:
  push:
    branches: [main]
  # To deploy although the backup fails, run the workflow by hand with this input.
  workflow_dispatch:
    inputs:
      skip_backup:
        description: Deploy to production without a backup
        type: boolean

permissions:
  contents: read

# One run at a time, so that production gets the build that this run has tested.
# Without the queue, a push would cancel a waiting run, such as one with skip_backup.
concurrency:
  group: deploy
  queue: max

env:
  SKEIN_SOCKET: ${{ vars.SKEIN_SOCKET }}

jobs:
  staging:
    # A run by hand can select any branch. Also limit both environments to main, because a branch can change this file.
    if: github.ref == 'refs/heads/main'
    runs-on: ubuntu-24.04
    environment: staging
    steps:
      - uses: actions/checkout@v7
      # Emulation, to build for arm64 servers. It is not needed if all servers are x64, or if all are arm64 and this
      # job runs on ubuntu-24.04-arm.
      - uses: docker/setup-qemu-action@v4
        with:
          platforms: arm64
      - &set-up
        name: Install Skein and the key
        env:
          SKEIN_DOWNLOAD_URL: ${{ vars.SKEIN_DOWNLOAD_URL }}
          KNOWN_HOSTS: ${{ vars.KNOWN_HOSTS }}
          DEPLOY_KEY: ${{ secrets.DEPLOY_KEY }}
        run: |
          curl -fsSL "$SKEIN_DOWNLOAD_URL/install.sh" -o "$RUNNER_TEMP/install.sh"
          SKEIN_PREFIX="$RUNNER_TEMP/skein" sh "$RUNNER_TEMP/install.sh"
          echo "$RUNNER_TEMP/skein/bin" >> "$GITHUB_PATH"
          umask 077
          mkdir -p ~/.ssh
          echo "$KNOWN_HOSTS" >> ~/.ssh/known_hosts
          echo "$DEPLOY_KEY" > ~/.ssh/id_ed25519
      - run: skein deploy shop-staging --atomic --refuse-dangerous --message "Deploy $(git log -1 --format=%s)"
      - run: skein run shop-staging_web -- wget -q -O - http://web:8000/

  production:
    needs: staging
    if: github.ref == 'refs/heads/main'
    runs-on: ubuntu-24.04
    environment: production
    steps:
      - uses: actions/checkout@v7
      - *set-up
      # Remove this step if none of the stack's volumes has a backup setting.
      - run: skein backup create shop
        if: ${{ !inputs.skip_backup }}
      - run: skein deploy shop --atomic --refuse-dangerous --images-from shop-staging --message "Deploy $(git log -1 --format=%s)"
