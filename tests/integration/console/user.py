"""What a user does on a page. Controls are found by their roles and labels."""

from playwright.sync_api import expect


def press(scope, label):
    scope.get_by_role("button", name=label, exact=True).last.click()


def fill(scope, label, value):
    scope.get_by_label(label, exact=True).last.fill(value)


def choose(page, label, option):
    page.locator(".q-select", has_text=label).last.click()
    page.get_by_role("option", name=option, exact=True).click()


def section(page, name):
    return page.get_by_role("region", name=name, exact=True)


def submit(page, title, fields=(), opener=None, code="aws dynamodb"):
    """Open a dialog, fill it in, and wait for its success."""
    press(page, opener or title)
    finish(page, title, fields, code)


def finish(page, title, fields=(), code="aws dynamodb"):
    """The same for an open dialog. Returns its equivalent code."""
    dialog = page.get_by_role("dialog")
    for label, value in dict(fields).items():
        fill(dialog, label, value)
    expect(dialog.locator("pre")).to_contain_text(code)
    shown = dialog.locator("pre").text_content()
    press(dialog, title)
    expect(dialog).to_have_count(0)
    return shown


def write_item(page, text):
    page.locator(".cm-content").press("Control+a")
    page.keyboard.insert_text(text)


def tab_to(page, target):
    expect(target).to_be_visible()
    for _ in range(40):
        if target.evaluate("element => element === document.activeElement"):
            return
        page.keyboard.press("Tab")
    raise AssertionError(f"Tab does not reach {target}")


def upload(page, path, opener="Import", fields=()):
    press(page, opener)
    for label, value in dict(fields).items():
        fill(page, label, value)
    with page.expect_file_chooser() as chooser:
        press(page, "Choose a file")
    chooser.value.set_files(path)
    press(page.get_by_role("dialog"), "Import")
    return page.get_by_role("dialog").get_by_role("status")
