"""The three checks with which a campaign ends: bounded, back to normal, and back in time.

Tests/Campaigns/Audit/README.md describes them.
"""
