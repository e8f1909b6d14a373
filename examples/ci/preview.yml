# Copy this file to .github/workflows/preview.yml. docs/guides/previews.md lists the variables and secrets that it needs.
name: Preview

on:
  # Not pull_request_target, which would give the key to the code of forks.
  pull_request:
    types: [opened, reopened, synchronize, closed]
  schedule:
    - cron: '17 3 * * *'

permissions: {}

# A pull request's runs wait for each other, so that its removal comes after its last deploy.
concurrency: preview-${{ github.event.number }}

env:
  SKEIN_SOCKET: ${{ vars.SKEIN_SOCKET }}
  GH_REPO: ${{ github.repository }}

jobs:
  deploy:
    # GitHub gives no secrets to forks and to Dependabot.
    if: >-
      github.event.action != 'closed' &&
      github.event.pull_request.head.repo.full_name == github.repository &&
      github.actor != 'dependabot[bot]'
    runs-on: ubuntu-24.04
    permissions:
      contents: read
      statuses: write
    steps:
      - uses: actions/checkout@v7
        with:
          ref: ${{ github.event.pull_request.head.sha }}
          persist-credentials: false
      # Emulation, to build for arm64 servers. It is not needed if all servers are x64.
      - uses: docker/setup-qemu-action@v4
        with:
          platforms: arm64
      - &set-up
        name: Install Skein and the key
        env:
          SKEIN_DOWNLOAD_URL: ${{ vars.SKEIN_DOWNLOAD_URL }}
          KNOWN_HOSTS: ${{ vars.KNOWN_HOSTS }}
          PREVIEW_KEY: ${{ secrets.PREVIEW_KEY }}
        run: |
          curl -fsSL "$SKEIN_DOWNLOAD_URL/install.sh" -o "$RUNNER_TEMP/install.sh"
          SKEIN_PREFIX="$RUNNER_TEMP/skein" sh "$RUNNER_TEMP/install.sh"
          echo "$RUNNER_TEMP/skein/bin" >> "$GITHUB_PATH"
          umask 077
          mkdir -p ~/.ssh
          echo "$KNOWN_HOSTS" >> ~/.ssh/known_hosts
          echo "$PREVIEW_KEY" > ~/.ssh/id_ed25519
      - name: Deploy the preview, and link to it
        env:
          GH_TOKEN: ${{ github.token }}
          NUMBER: ${{ github.event.number }}
          COMMIT: ${{ github.event.pull_request.head.sha }}
        run: |
          urls=$(skein deploy "shop-pr-$NUMBER" --prune)
          url=$(grep -m 1 -F "//shop-pr-$NUMBER." <<< "$urls" || head -n 1 <<< "$urls")
          gh api --silent "repos/$GH_REPO/statuses/$COMMIT" \
            -f context=Preview -f state=success -f target_url="$url"

  remove:
    if: >-
      github.event.action == 'closed' &&
      github.event.pull_request.head.repo.full_name == github.repository &&
      github.actor != 'dependabot[bot]'
    runs-on: ubuntu-24.04
    steps:
      - *set-up
      - name: Remove the preview
        env:
          NUMBER: ${{ github.event.number }}
        run: skein stack rm --volumes --yes "shop-pr-$NUMBER"

  # A close can be missed, and a removal fails while a server is down.
  sweep:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-24.04
    permissions:
      pull-requests: read
    steps:
      - *set-up
      - name: Remove the previews of closed pull requests
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          stacks=$(skein stack ls --quiet --filter name=shop-pr-)
          closed=()
          for stack in $stacks; do
            [[ $stack =~ ^shop-pr-([0-9]+)$ ]] || continue
            case $(gh pr view "${BASH_REMATCH[1]}" --json state --jq .state) in
              CLOSED | MERGED) closed+=("$stack") ;;
              OPEN) ;;
              *) echo "::warning::$stack stays, because its pull request cannot be read" ;;
            esac
          done
          if [ "${#closed[@]}" -gt 0 ]; then skein stack rm --volumes --yes "${closed[@]}"; fi
